/** The Redis commands that this port lacks and that applications use for their data. */

const BY_TYPE: Readonly<Record<string, string>> = {
  "parts of strings": "append getrange setrange substr lcs",
  "sorted sets":
    "bzmpop bzpopmax bzpopmin zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore zlexcount zmpop " +
    "zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem zremrangebylex " +
    "zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion zunionstore",
  lists:
    "blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset ltrim " +
    "rpop rpoplpush rpush rpushx",
  sets:
    "sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove spop srandmember " +
    "srem sscan sunion sunionstore",
  bitmaps: "bitcount bitfield bitfield_ro bitop bitpos getbit setbit",
  HyperLogLogs: "pfadd pfcount pfmerge",
  streams: "xack xadd xdel xgroup xlen xrange xread xreadgroup xrevrange xtrim",
  "geospatial indexes": "geoadd geodist geohash geopos georadius geosearch",
};

const TYPES: ReadonlyMap<string, string> = new Map(
  Object.entries(BY_TYPE).flatMap(([type, names]) => names.split(" ").map((name) => [name, type] as const)),
);

const OTHERS: ReadonlySet<string> = new Set(
  (
    "cl.throttle copy dump fcall fcall_ro flushall flushdb hexpire hgetdel hgetex hpersist hpexpire hpttl hrandfield " +
    "hscan hsetex hstrlen httl move publish randomkey rename renamenx restore sort swapdb"
  ).split(" "),
);

/** Commands about the server, which clients and monitoring tools try and can do without. */
const PROBES: ReadonlySet<string> = new Set(
  "acl client cluster command config debug function lastsave latency memory module object slowlog".split(" "),
);

export const ONLY_COUNTERS = "only counters, short strings and small hashes are stored";

/** The data type of a command, in the plural, if that is why the command is missing. @param name - in lower case. */
export function findDataType(name: string): string | undefined {
  return TYPES.get(name);
}

/**
 * Returns the name under which a missing command is counted: its own if Redis has it, and otherwise "other", so that a client
 * cannot invent labels. Returns undefined for a harmless probe.
 */
export function refusalLabel(name: string): string | undefined {
  if (PROBES.has(name)) return undefined;
  return TYPES.has(name) || OTHERS.has(name) ? name : "other";
}
