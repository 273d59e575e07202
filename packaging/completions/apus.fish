# Completes the arguments of apus in fish. ./package fills in the directives.

complete -c apus -n __fish_use_subcommand -f -a server -d 'Run a server'
complete -c apus -n __fish_use_subcommand -f -a cluster -d 'Form, watch, change or copy a cluster'
complete -c apus -n 'string match -q -- "* cluster" (string join " " -- (commandline -opc))' -f \
    -a 'status top check create add remove rebalance move failover call backup restore import'
complete -c apus -n __fish_use_subcommand -f -a init -d 'Write the configuration of a cluster'
complete -c apus -n __fish_use_subcommand -f -a cert -d 'Renew the certificate of a cluster, or add hosts to it'
complete -c apus -n __fish_use_subcommand -f -a archive -d 'Restore any moment from a continuous backup'
complete -c apus -n 'string match -q -- "* archive" (string join " " -- (commandline -opc))' -f -a 'list find verify extract'
complete -c apus -n __fish_use_subcommand -f -a check -d 'Check or repair a data file'
complete -c apus -n __fish_use_subcommand -l help -d 'Show the usage'
complete -c apus -n __fish_use_subcommand -l version -d 'Show the version'
complete -c apus -n '__fish_seen_subcommand_from check; and not __fish_seen_subcommand_from aof rdb backup cluster' -f -a 'aof rdb backup'
complete -c apus -n '__fish_seen_subcommand_from aof' -l accept-edits -d 'Write new checksums after an edit'
complete -c apus -n '__fish_seen_subcommand_from aof' -l fix -d 'Cut off a damaged end'
complete -c apus -n '__fish_seen_subcommand_from aof' -l truncate-to-timestamp -x -d 'Cut off later changes'
for directive in (string sub --start 3 -- @DIRECTIVES@)
    complete -c apus -n '__fish_seen_subcommand_from server' -l $directive -r
end
