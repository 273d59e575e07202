#compdef apus
# Completes the arguments of apus in zsh. ./package fills in the directives.

case "${words[2,CURRENT-1]} :$PREFIX" in
    ' :'*) compadd -- server init cert cluster archive check --help --version ;;
    'cluster :'*) compadd status top check create add remove rebalance move failover call backup restore import ;;
    'archive :'*) compadd list find verify extract ;;
    'check :'*) compadd aof rdb backup ;;
    'check aof :-'*) compadd -- --fix --accept-edits --truncate-to-timestamp ;;
    'server '*:-*) compadd -- @DIRECTIVES@ ;;
    *) _files ;;
esac
