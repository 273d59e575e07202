// The plan of every command without options: for keys of the entry node, of one other shard, and of two other shards.
// docs/gateway.md ("Commands") promises these ways. A new command needs a place here.

let planTable = [
    "declared declared declared": """
    _ft.dictadd _ft.dictdel cluster|place flushall flushdb ft._dropdocuments ft.dictadd ft.dictdel
    cluster|standby-batch cluster|standby-flush cluster|standby-read
    """,
    "forward forward forward": "function|dump function|list spublish swapdb",
    "here forward declared": """
    bitroarop
    bitop cms.merge copy del ft.mget geosearchstore json.mset lcs mset msetex msetnx pfcount pfmerge rename
    renamenx sdiff sdiffcard sdiffstore sinter sintercard sinterstore sunion sunioncard sunionstore tdigest.merge
    ts.createrule ts.deleterule ts.madd unlink zdiff zdiffstore zinter zintercard zinterstore zrangestore zunion
    zunionstore
    """,
    "here forward forward": """
    bitconvert bless|clear bless|get bless|set saddex sexpire sexpireat sexpiretime spersist spexpire spexpireat
    spexpiretime spttl sttl
    append arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext
    arop arring arscan arseek arset bf.add bf.card bf.debug bf.exists bf.info bf.insert bf.loadchunk bf.madd
    bf.mexists bf.reserve bf.scandump bitcount bitfield bitfield_ro bitpos cf.add cf.addnx cf.compact cf.count
    cf.del cf.exists cf.info cf.insert cf.insertnx cf.loadchunk cf.mexists cf.reserve cf.scandump cms.incrby
    cms.info cms.initbydim cms.initbyprob cms.query decr decrby delex delifeq digest dump expire expireat
    expiretime ft.del ft.get ft.sugadd ft.sugdel ft.sugget ft.suglen geoadd geodist geohash geopos georadius
    georadius_ro georadiusbymember georadiusbymember_ro geosearch get getbit getdel getex getrange getset hdel
    hexists hexpire hexpireat hexpiretime hget hgetall hgetdel hgetex himport|set hincrby hincrbyfloat hkeys hlen
    hmget hmset hpersist hpexpire hpexpireat hpexpiretime hpttl hrandfield hscan hset hsetex hsetnx hstrlen httl
    hvals incr incrby incrbyfloat increx json.arrappend json.arrindex json.arrinsert json.arrlen json.arrpop
    json.arrtrim json.clear json.debug|memory json.del json.forget json.get json.merge json.numincrby
    json.nummultby json.numpowby json.objkeys json.objlen json.resp json.set json.strappend json.strlen
    json.toggle json.type lindex linsert llen lpop lpos lpush lpushx lrange lrem lset ltrim memory|usage migrate
    move object|encoding object|freq object|idletime object|refcount persist pexpire pexpireat pexpiretime pfadd
    pfdebug psetex pttl restore restore-asking rpop rpush rpushx sadd scard set setbit setex setnx setrange
    sismember smembers smismember sort sort_ro spop srandmember srem sscan strlen substr tdigest.add
    tdigest.byrank tdigest.byrevrank tdigest.cdf tdigest.create tdigest.info tdigest.max tdigest.min
    tdigest.quantile tdigest.rank tdigest.reset tdigest.revrank tdigest.trimmed_mean topk.add topk.count
    topk.incrby topk.info topk.list topk.query topk.reserve ts.add ts.alter ts.create ts.decrby ts.del ts.get
    ts.incrby ts.info ts.range ts.revrange ttl type vadd vcard vdim vemb vgetattr vinfo vismember vlinks
    vrandmember vrange vrem vsetattr vsim xack xackdel xadd xautoclaim xcfgset xclaim xdel xdelex xgroup|create
    xgroup|createconsumer xgroup|delconsumer xgroup|destroy xgroup|setid xidmprecord xinfo|consumers xinfo|groups
    xinfo|stream xlen xnack xpending xrange xrevrange xsetid xtrim zadd zcard zcount zincrby zlexcount zmscore
    zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrank zrem zremrangebylex zremrangebyrank
    zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore
    """,
    "here forward interactive": "eval eval_ro evalsha evalsha_ro fcall fcall_ro",
    "here forward moveElement": "lmove lmovem rpoplpush smove zmove zmovemember",
    "here here here": """
    _ft._aliasaddifnx _ft._aliasdelifx _ft._alterifnx _ft._createifnx _ft._dropifx _ft._dropindexifx
    _ft._restoreifnx _ft.aliasupdate _ft.synupdate acl|cat acl|deluser acl|dryrun acl|genpass acl|getuser acl|help
    acl|delrole acl|digest acl|getrole acl|roles acl|setrole
    acl|list acl|load acl|log acl|save acl|setuser acl|users acl|whoami asking auth client|caching client|capa
    client|getname client|getredir client|help client|id client|import-source client|info client|kill client|list
    client|maint_notifications
    client|no-evict client|no-touch client|pause client|reply client|setinfo client|setname client|tracking
    client|trackinginfo client|unblock client|unpause clusterscan cluster|addslots cluster|addslotsrange
    cluster|autopilot cluster|bumpepoch cluster|cancelslotmigrations cluster|clock cluster|count-failure-reports
    cluster|contention
    cluster|countkeysinslot cluster|delslots cluster|delslotsrange cluster|drain cluster|events cluster|everywhere
    cluster|failover cluster|flushslot cluster|flushslots cluster|forget cluster|getkeysinslot
    cluster|getslotmigrations cluster|help cluster|info cluster|keyslot cluster|links cluster|meet
    cluster|migrateslots cluster|migration cluster|myid cluster|myshardid cluster|nodes cluster|plan cluster|recovery
    bless|help cluster|relay cluster|standby
    cluster|replicas cluster|replicate cluster|reset cluster|saveconfig cluster|set-config-epoch cluster|setslot
    cluster|shards cluster|slaves cluster|slot-stats cluster|slots cluster|subscribe-topology cluster|syncslots
    cluster|transactions cluster|unsubscribe-topology commandlog|get commandlog|help commandlog|len
    commandlog|reset command|count command|docs command|getkeys command|getkeysandflags command|help command|info
    command|list config|get config|help config|resetstat config|rewrite config|set debug discard echo exec
    failover ft._aliasaddifnx ft._aliasdelifx ft._alterifnx ft._createifnx ft._definition ft._dropifx
    ft._dropindexifx ft._list ft._restoreifnx ft.aggregate ft.aliasadd ft.aliasdel ft.aliaslist ft.aliasupdate
    ft.alter ft.config ft.create ft.cursor ft.dictdump ft.drop ft.dropindex ft.explain ft.explaincli ft.hybrid
    ft.info ft.profile ft.search ft.spellcheck ft.syndump ft.synupdate ft.tagvals function|delete function|flush
    function|help function|load function|restore function|stats hello himport|discard himport|discardall
    himport|help himport|prepare hotkeys|get hotkeys|help hotkeys|reset hotkeys|sample hotkeys|start hotkeys|stop
    info json.debug|help lastsave latency|doctor latency|graph latency|help latency|histogram latency|history
    latency|latest latency|requests latency|reset lolwut memory|doctor memory|help memory|largekeys memory|malloc-stats
    memory|purge memory|stats
    metrics module|help module|list monitor multi object|help pfselftest ping psubscribe psync publish
    pubsub|channels pubsub|help pubsub|numpat pubsub|numsub pubsub|shardchannels pubsub|shardnumsub punsubscribe
    quit readonly readwrite replconf replicaof reset role script|debug script|exists script|help script|show
    select sentinel|ckquorum sentinel|failover sentinel|get-master-addr-by-name sentinel|get-primary-addr-by-name
    sentinel|help sentinel|master sentinel|masters sentinel|myid sentinel|primaries sentinel|primary
    sentinel|replicas sentinel|sentinels sentinel|slaves shutdown slaveof slowlog|get slowlog|help slowlog|len
    slowlog|reset ssubscribe subscribe sunsubscribe sync time trimslots ts.mget ts.mrange ts.mrevrange
    ts.queryindex unsubscribe unwatch xgroup|help xinfo|help
    """,
    "here poll poll": "lmpop zmpop",
    "here split split": "exists json.mget mget touch",
    "members members members": "function|kill script|flush script|kill script|load",
    "poll poll declared": "xread",
    "poll poll interactive": "xreadgroup",
    "poll poll poll": "blmove blmovem blmpop blpop brpop brpoplpush bzmove bzmpop bzpopmax bzpopmin",
    "scan scan scan": "bless|scan scan",
    "shards shards shards": "bgrewriteaof bgsave dbsize keys randomkey save wait waitaof",
    "watch watch watch": "watch",
]
