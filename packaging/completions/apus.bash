# Completes the arguments of apus in bash. ./package fills in the directives.
# shellcheck shell=bash

_apus() {
    local current=${COMP_WORDS[COMP_CWORD]} words=
    case "${COMP_WORDS[*]:1:COMP_CWORD-1} " in
        ' ') words='server init cert cluster archive check --help --version' ;;
        'cluster ') words='status top check create add remove rebalance move failover call backup restore import' ;;
        'archive ') words='list find verify extract' ;;
        'check ') words='aof rdb backup' ;;
        'check aof ') [[ $current != -* ]] || words='--fix --accept-edits --truncate-to-timestamp' ;;
        'server '*) [[ $current != -* ]] || words='@DIRECTIVES@' ;;
    esac
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$current")
}

# Without a match, bash completes the names of files.
complete -o default -F _apus apus
