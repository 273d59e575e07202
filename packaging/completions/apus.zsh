#compdef apus
# Completes the arguments of apus in zsh. ./package fills in the directives.

case "${words[2,CURRENT-1]} :$PREFIX" in
    ' :'*) compadd -- server cluster check --help --version ;;
    'cluster :'*) compadd status top check create add remove rebalance move failover call backup restore import ;;
    'check :'*) compadd aof rdb ;;
    'check aof :-'*) compadd -- --fix --truncate-to-timestamp ;;
    'server '*:-*) compadd -- @DIRECTIVES@ ;;
    *) _files ;;
esac
