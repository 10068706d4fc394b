// Lua scripts that manage sessions in Redis. Each is atomic and forms one transaction in the append-only file. Data for
// queues.ts. Source: https://redis.io/docs/latest/develop/programmability/eval-intro/
//
//   tidegate:version               string the version of this layout (upgrade.ts)
//   tidegate:session:<client id>   hash   owner (the only connection that may change the session), user, listener,
//                                         published (the owner's message count), serial (of the last packet id)
//   tidegate:received:<client id>  set    packet ids of the client's QoS 2 messages awaiting PUBREL
//   tidegate:queue:<client id>     list   unsent entries
//   tidegate:flight:<client id>    hash   packet id -> "<serial> <entry>"; without the entry after PUBREC
//   tidegate:message:<name>        hash   topic, payload, holders (reference count)
//
// An entry is one digit (QoS, plus 4 for RETAIN) and a message name. At maxmemory, Redis rejects a script whose first
// write needs memory, so scripts that drain a queue begin with a deletion.

/** ARGV[1] is the client id, ARGV[2] the connection. */
const SESSION = `
local call = redis.call
local session, received = 'tidegate:session:' .. ARGV[1], 'tidegate:received:' .. ARGV[1]
local queue, flight = 'tidegate:queue:' .. ARGV[1], 'tidegate:flight:' .. ARGV[1]
local function message(entry) return 'tidegate:message:' .. entry:sub(2) end
local function sent(id, serial, entry)
  local body = call('HMGET', message(entry), 'topic', 'payload')
  return { tonumber(id), tonumber(serial), tonumber(entry:sub(1, 1)) or 0, body[1], body[2] }
end
local function release(entry)
  if entry ~= '' and call('HINCRBY', message(entry), 'holders', -1) <= 0 then call('DEL', message(entry)) end
end
local function discard()
  local waiting, open = call('LRANGE', queue, 0, -1), call('HVALS', flight)
  call('DEL', session, received, queue, flight)
  for _, entry in ipairs(waiting) do release(entry) end
  for _, value in ipairs(open) do release(value:match(' (.*)')) end
end
local function store(name, topic, payload, holders, seconds)
  call('HSET', 'tidegate:message:' .. name, 'topic', topic, 'payload', payload, 'holders', holders)
  if seconds ~= '0' then call('EXPIRE', 'tidegate:message:' .. name, seconds) end
end`;

/** Rejects changes from a replaced connection; '' means a sender without a stored session. */
const OWNED = `${SESSION}
if ARGV[2] ~= '' and call('HGET', session, 'owner') ~= ARGV[2] then
  return redis.error_reply('TAKEN the session was taken over or has ended')
end`;

export const SCRIPTS = {
  /**
   * Returns { received packet ids, messages in flight }, or nil for a session of another user. If it is stored under
   * other names than `user` and `judged`, returns { its user, its listener } and changes nothing.
   */
  claim: `${SESSION}
local user, listener, clean, judged, foreign = unpack(ARGV, 3, 7)
local stored = call('HGET', session, 'user') or user
if stored ~= user and stored ~= judged then return { stored, call('HGET', session, 'listener') or listener } end
if stored ~= user and foreign == '1' then
  -- Only sessions with subscriptions are listed, so only those could be ended by an operator.
  if call('SISMEMBER', 'clients', ARGV[1]) == 1 then return false end
  discard()
end
if clean == '1' then
  discard()
  return { {}, {} }
end
if call('EXISTS', session) == 1 then call('HDEL', session, 'published') end
call('HSET', session, 'owner', ARGV[2], 'user', user, 'listener', listener)
local open, all = {}, call('HGETALL', flight)
for i = 1, #all, 2 do open[#open + 1] = sent(all[i], all[i + 1]:match('(%d+) (.*)')) end
return { call('SMEMBERS', received), open }`,

  /** Returns 0 and keeps the session if another connection has taken it over. */
  end: `${SESSION}
if ARGV[2] ~= '' and (call('HGET', session, 'owner') or ARGV[2]) ~= ARGV[2] then return 0 end
discard()
return 1`,

  /** Pairs of client id and QoS follow the fixed arguments. Returns the client ids whose queues are full. */
  publish: `${OWNED}
local number, id, name, topic, payload, seconds, limit, retain, retained, broadcast = unpack(ARGV, 3, 12)
if ARGV[2] ~= '' then
  if tonumber(call('HGET', session, 'published') or 0) + 1 ~= tonumber(number) then
    return redis.error_reply('GAP an earlier message of this connection was not stored')
  end
  call('HSET', session, 'published', number)
  if id ~= '0' then call('SADD', received, id) end
end
local full, holders = {}, 0
for i = 13, #ARGV, 2 do
  local to = 'tidegate:queue:' .. ARGV[i]
  if limit ~= '0' and call('LLEN', to) + call('HLEN', 'tidegate:flight:' .. ARGV[i]) >= tonumber(limit) then
    full[#full + 1] = ARGV[i]
  else
    call('RPUSH', to, ARGV[i + 1] .. name)
    holders = holders + 1
  end
end
if holders > 0 then store(name, topic, payload, holders, seconds) end
if retained ~= '' then call('HSET', 'retained', topic, retained)
elseif retain == '1' then call('HDEL', 'retained', topic) end
call('PUBLISH', topic, broadcast)
return full`,

  /** Puts a message at the head of the queue. */
  prepend: `${OWNED}
local flags, name, topic, payload, seconds = unpack(ARGV, 3, 7)
store(name, topic, payload, 1, seconds)
call('LPUSH', queue, flags .. name)`,

  /** Assigns packet ids to up to ARGV[3] entries, about ARGV[4] bytes. Returns { entries left, entries taken }. */
  take: `${OWNED}
local serial, taken, bytes = tonumber(call('HGET', session, 'serial') or 0), {}, 0
while #taken < tonumber(ARGV[3]) and bytes < tonumber(ARGV[4]) and call('HLEN', flight) < 65535 do
  local entry = call('LPOP', queue)
  if not entry then break end
  repeat serial = serial + 1 until call('HSETNX', flight, serial % 65535 + 1, serial .. ' ' .. entry) == 1
  taken[#taken + 1] = sent(serial % 65535 + 1, serial, entry)
  bytes = bytes + #(taken[#taken][5] or '')
end
if #taken > 0 then call('HSET', session, 'serial', serial) end
return { call('LLEN', queue), taken }`,

  /** Acknowledges packet id ARGV[3]; with ARGV[4] = 1 the id stays in use until PUBCOMP. */
  acknowledge: `${OWNED}
local serial, entry = (call('HGET', flight, ARGV[3]) or ''):match('(%d+) (.*)')
if not serial then return end
call('HDEL', flight, ARGV[3])
if ARGV[4] == '1' then call('HSET', flight, ARGV[3], serial .. ' ') end
release(entry)`,

  /** PUBREL of the client for packet id ARGV[3]. */
  release: `${OWNED}
call('SREM', received, ARGV[3])`,
} as const;
