# Completion of kvctl for bash.

_kvctl() {
    local word
    COMPREPLY=()
    # bash itself completes the file of a redirection, and a path with a variable.
    if [[ $3 == *[\<\>] || $2 == \$* ]]; then
        compopt -o default 2>/dev/null
        return 0
    fi
    # COMP_WORDS is split at each : and =, so kvctl gets the line itself.
    while IFS= read -r word; do
        COMPREPLY+=("$word")
        # Only the name of a file can need quotes, which this option adds.
        if [[ $word == *[^[:alnum:]/._:@+,=~-]* ]]; then
            compopt -o filenames 2>/dev/null
        fi
    done < <(KVCTL_COMPLETE=line kvctl -- "${COMP_LINE:0:COMP_POINT}" "$2" 2>/dev/null)
    if [[ ${COMPREPLY[0]-} == */ ]]; then
        compopt -o nospace 2>/dev/null
    fi
    return 0
}

complete -o bashdefault -F _kvctl kvctl
