/**
 * The Lua program that runs the scripts of a round (see interpreter.ts). It compiles each script once per round, and makes
 * the conversions between Lua and RESP itself, because those of lua-redis-wasm differ from Redis's.
 *
 * The real globals are read-only. The ones that the driver replaces are declared as locals in front of each script, on its
 * first line, so that line numbers stay correct.
 */

export const REPLY_BYTES_MAX = 500_000;
export const REPLY_DEPTH_MAX = 100;

/** `encode(value, depth)` returns a value as RESP. It raises an error if the reply is too large or too deep. */
const REPLIES = String.raw`
local function line(text) return (gsub(match(text, '^%Z*'), '[\r\n]', ' ')) end
local function bulk(text) return format('$%d\r\n', #text) .. text .. '\r\n' end
local function null() return protocol == 3 and '_\r\n' or '$-1\r\n' end
local encode
local function encodeTable(t, depth)
  local v = rawget(t, 'err')
  if type(v) == 'string' then return '-' .. line(match(v, '^%-?(.*)')) .. '\r\n' end
  v = rawget(t, 'ok')
  if type(v) == 'string' then return '+' .. line(v) .. '\r\n' end
  v = rawget(t, 'double')
  if type(v) == 'number' then
    v = format('%.17g', v)
    return protocol == 3 and ',' .. v .. '\r\n' or bulk(v)
  end
  v = rawget(t, 'big_number')
  if type(v) == 'string' then
    v = gsub(v, '[\r\n]', ' ')
    return protocol == 3 and '(' .. v .. '\r\n' or bulk(v)
  end
  v = rawget(t, 'verbatim_string')
  if type(v) == 'table' and type(v.format) == 'string' and type(v.string) == 'string' then
    if protocol == 2 then return bulk(v.string) end
    return '=' .. bulk(format('%-3.3s:', v.format) .. v.string):sub(2)
  end
  local items, n, size, head = {}, 0, 0, '*'
  local function add(item)
    item = encode(item, depth + 1)
    n, size = n + 1, size + #item
    if size > ${REPLY_BYTES_MAX} then error() end
    items[n] = item
  end
  if type(rawget(t, 'map')) == 'table' then
    for key, item in pairs(t.map) do add(key) add(item) end
    if protocol == 3 then head, n = '%', n / 2 end
  elseif type(rawget(t, 'set')) == 'table' then
    for key in pairs(t.set) do add(key) end
    if protocol == 3 then head = '~' end
  else
    for _, item in ipairs(t) do add(item) end
  end
  return format('%s%d\r\n', head, n) .. concat(items)
end
function encode(v, depth)
  local kind = type(v)
  if depth > ${REPLY_DEPTH_MAX} then error() end
  if kind == 'number' then
    if v > -2^31 and v < 2^31 then return format(':%d\r\n', v) end
    return format(':%.0f\r\n', v >= -2^63 and v < 2^63 and (math.modf(v)) or -2^63)
  elseif kind == 'string' then return bulk(v)
  elseif kind == 'table' then return encodeTable(v, depth)
  elseif kind == 'boolean' and resp == 3 then
    if protocol == 3 then return v and '#t\r\n' or '#f\r\n' end
    return v and ':1\r\n' or ':0\r\n'
  end
  return v == true and ':1\r\n' or null()
end`;

/** The fields of `redis` that differ from those of lua-redis-wasm. */
const REDIS = `
local api = setmetatable({}, {__index = redis})
function api.pcall(...)
  local args, n = {...}, select('#', ...)
  for i = 1, n do
    local v = args[i]
    if type(v) == 'number' then
      args[i] = format(v % 1 == 0 and v > -2^31 and v < 2^31 and (v ~= 0 or 1 / v > 0) and '%d' or '%.17g', v)
    elseif type(v) ~= 'string' then
      return {err = 'ERR Lua redis lib command arguments must be strings or integers'}
    end
  end
  local reply = host(unpack(args, 1, n))
  if resp == 2 then return reply end
  if type(reply) == 'table' then
    for i = 1, #reply do reply[i] = reply[i] or nil end
  end
  return reply or nil
end
function api.call(...)
  local reply = api.pcall(...)
  if type(reply) == 'table' and reply.err then error(reply) end
  return reply
end
function api.setresp(version)
  version = tonumber(version)
  if version ~= 2 and version ~= 3 then error({err = 'ERR RESP version must be 2 or 3.'}) end
  resp = version
end
function api.error_reply(text)
  if type(text) ~= 'string' then return {err = 'ERR wrong number or type of arguments'} end
  text = match(text, '^%-?(.*)')
  return {err = match(text, ' ') and text or 'ERR ' .. text}
end
function api.replicate_commands() return true end
function api.set_repl() end
api.REPL_NONE, api.REPL_AOF, api.REPL_SLAVE, api.REPL_REPLICA, api.REPL_ALL = 0, 1, 2, 2, 3
api.REDIS_VERSION, api.REDIS_VERSION_NUM = '7.0.0', 0x070000`;

/** The other replaced globals, through which a script could otherwise affect the next script. */
const SANDBOX = `
local function readOnly(index)
  local function refuse() error('Attempt to modify a readonly table', 2) end
  return setmetatable({}, {__index = index, __newindex = refuse, __metatable = false})
end
local own = {redis = readOnly(api)}
own._G = readOnly(function(_, name) return own[name] or _G[name] end)
own.cjson = readOnly(function(_, name)
  json = json or cjson.new()
  return json[name]
end)
local function caught(ok, ...)
  if not ok and type((...)) == 'table' and type((...).err) == 'string' then return false, (...).err end
  return ok, ...
end
function own.pcall(...) return caught(pcall(...)) end
function own.collectgarbage(what)
  return (what == nil or what == 'collect' or what == 'count') and collectgarbage(what) or 0
end
local function compile(source, name)
  local ok, problem = loadstring(source, name)
  if not ok then return nil, problem end
  return loadstring('local KEYS, ARGV, redis, cjson, _G, pcall, collectgarbage, loadstring, load = ... ' ..
    'return function(...) ' .. source .. '\\nend', name)
end
local function bind(chunk)
  return chunk(own.KEYS, own.ARGV, own.redis, own.cjson, own._G, own.pcall, own.collectgarbage, own.loadstring, own.load)
end
function own.loadstring(source, name)
  local chunk, problem = compile(source, name or source)
  if chunk then return bind(chunk) end
  return nil, problem
end
function own.load(read, name)
  local parts = {}
  for part in read do
    if part == '' then break end
    parts[#parts + 1] = part
  end
  return own.loadstring(concat(parts), name or '=(load)')
end
local function wipe(t)
  if next(t) ~= nil then for key in pairs(t) do rawset(t, key, nil) end end
end`;

/**
 * Each control call reports the result of one script and fetches the next. Once the instruction budget is used up, the
 * interpreter raises an error every 1,000 instructions. The empty loop triggers that error outside any `pcall`.
 */
const MAIN = String.raw`
local function describe(problem)
  local at
  for level = 3, 12 do
    at = at or match(select(2, pcall(error, '', level)), '^user_script:(%d+)')
  end
  local text = type(problem) == 'table' and rawget(problem, 'err')
  if type(text) ~= 'string' then text = 'ERR ' .. tostring(problem) end
  return (at or '0') .. ' ' .. text
end
local chunks, kind, result = {}, 'start', ''
while true do
  local job = host(secret, kind, result)
  if job == 0 then
    for _ = 1, 1001 do end
    job = host(secret, 'checked', '')
  end
  if not job then return end
  local id, ok = job[1], true
  if not chunks[id] then chunks[id], result = compile(host(secret, 'source', ''), '@user_script') end
  if not chunks[id] then kind = 'compile'
  elseif not job[4] then kind, result = 'reply', '+OK\r\n'
  else
    protocol, resp, json, own.KEYS, own.ARGV = job[2], 2, nil, job[4], job[5]
    math.randomseed(job[3])
    ok, result = xpcall(bind(chunks[id]), describe)
    kind = 'runtime'
    if ok then
      ok, result = pcall(encode, result, 0)
      kind = ok and #result <= ${REPLY_BYTES_MAX} and 'reply' or 'large'
    end
    result = kind == 'large' and '' or kind == 'runtime' and result:sub(1, 4096) or result
    wipe(own.redis) wipe(own.cjson) wipe(own._G)
  end
end`;

/**
 * `ARGV[1]` is the text of the driver. The interpreter calls every chunk that it runs `user_script`, so the driver is loaded
 * under another name, which tells its stack frames from those of a script.
 */
export const BOOTSTRAP = "return loadstring(ARGV[1], '=driver')()";

/** `ARGV[2]` is a secret that marks the driver's control calls. Scripts cannot read it. */
export const DRIVER: string = `
local secret, host, type, rawget = ARGV[2], redis.pcall, type, rawget
local format, gsub, match, concat = string.format, string.gsub, string.match, table.concat
local protocol, resp, json
${REPLIES}${REDIS}${SANDBOX}${MAIN}`.replace(/\n\s+/g, "\n");
