#compdef apus
# Completes the arguments of apus in zsh. ./package fills in the directives.

case "${words[2,CURRENT-1]} :$PREFIX" in
    ' :'*) compadd -- server check --help --version ;;
    'check :'*) compadd aof rdb ;;
    'check aof :-'*) compadd -- --fix --truncate-to-timestamp ;;
    'server '*:-*) compadd -- @DIRECTIVES@ ;;
    *) _files ;;
esac
