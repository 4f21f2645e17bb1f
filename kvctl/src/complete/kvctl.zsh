#compdef kvctl
# Completion of kvctl for zsh.

_kvctl() {
    local line word about result=1
    local -a folders others
    local -a typed=("${(@Q)words[1,CURRENT-1]}" "${(Q)PREFIX}")
    # zsh itself completes a path with a variable.
    if [[ $PREFIX == \$* ]]; then
        _files
        return
    fi
    for line in ${(f)"$(KVCTL_COMPLETE=words kvctl -- "${typed[@]}" 2>/dev/null)"}; do
        word=${line%%$'\t'*}
        about=${line#*$'\t'}
        # _describe takes the first colon without a backslash as the end of the word.
        word=${${word//\\/\\\\}//:/\\:}
        # zsh would quote a ~ that it inserts itself.
        [[ $PREFIX == '~/'* ]] && word=${word#'~/'}
        if [[ $word == */ ]]; then
            folders+=("$word")
        else
            others+=("$word${about:+:$about}")
        fi
    done
    compset -P '\~/'
    _describe -V folder folders -S '' && result=0
    _describe -V value others && result=0
    return result
}

# From a directory of fpath, this file is the body of _kvctl, and runs at the first tab.
if [[ $funcstack[1] == _kvctl ]]; then
    _kvctl "$@"
else
    compdef _kvctl kvctl
fi
