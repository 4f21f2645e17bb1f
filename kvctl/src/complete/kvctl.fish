# Completion of kvctl for fish.

function __kvctl_complete
    set -l before (commandline --current-process --tokenize --cut-at-cursor)
    set -l word (commandline --current-token --cut-at-cursor | string unescape)
    KVCTL_COMPLETE=words kvctl -- $before "$word" 2>/dev/null
end

complete --command kvctl --keep-order --no-files --arguments '(__kvctl_complete)'
# fish itself completes a path with a variable.
complete --command kvctl --force-files \
    --condition 'string match --quiet -- \'$*\' (commandline --current-token)'
