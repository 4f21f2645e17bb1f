name: long

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: echo "parts=$(.ci/long list | cut -d' ' -f1 | jq -Rcn '[inputs]')" >>"$GITHUB_OUTPUT"

  part:
    needs: list
    strategy:
      fail-fast: false
      max-parallel: 10 # leaves runners for pull requests
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build the released commits
          persist-credentials: false
      - uses: ./.github/actions/prepare
      # The runner has a JDK, Maven and PostgreSQL.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Run the part
        run: |
          sed -i 3,\$d .ci/long-results.md
          sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/long "$PART"
      - if: always()
        run: grep "^| $PART |" .ci/long-results.md >"$PART.row"
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: part-${{ matrix.part }}
          path: |
            *.row
            target/long/target/*.log

  table:
    needs: part
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          pattern: part-*
          merge-multiple: true
      - run: head -n 2 .ci/long-results.md | cat - ./*.row | tee long-results.md >>"$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v6
        with:
          name: long-results
          path: long-results.md
