-- Saves, compares or restores all databases at once. ARGV: 'save', 'compare' or 'restore', an index, and dumps.
-- An index is a list of {db, key, digest, ttl} in MessagePack.
local MAX_KEYS = 20000
local MAX_MEGABYTES = 64
-- A larger value is compared by its digest.
local MAX_VALUE_BYTES = 1048576

local index = ARGV[2] == '' and {} or cmsgpack.unpack(ARGV[2])

local selected
local function call(db, ...)
  if db ~= selected then
    redis.call('SELECT', db)
    selected = db
  end
  return redis.call(...)
end

-- Returns the present keys in order, or nil if they exceed a limit.
local function scan()
  local items = {}
  local bytes = 0
  for db, count in redis.call('INFO', 'keyspace'):gmatch('db(%d+):keys=(%d+)') do
    if #items + count > MAX_KEYS then return nil end
    local keys = call(db, 'KEYS', '*')
    table.sort(keys)
    for _, key in ipairs(keys) do
      local dump = call(db, 'DUMP', key)
      bytes = bytes + #dump
      if bytes > MAX_MEGABYTES * 1e6 then return nil end
      table.insert(items, {db = db, key = key, dump = dump, digest = redis.sha1hex(dump), ttl = call(db, 'PTTL', key)})
    end
  end
  return items
end

-- Returns the new index, its distinct digests as one string, and the dumps that the given index lacks.
local function save(items)
  local known, listed, entries, digests = {}, {}, {}, {}
  local reply = {'', ''}
  for _, entry in ipairs(index) do known[entry[3]] = true end
  for _, item in ipairs(items) do
    table.insert(entries, {item.db, item.key, item.digest, item.ttl})
    if not listed[item.digest] then
      listed[item.digest] = true
      table.insert(digests, item.digest)
      if not known[item.digest] then table.insert(reply, item.dump) end
    end
  end
  reply[1] = cmsgpack.pack(entries)
  reply[2] = table.concat(digests)
  return reply
end

local function by_name(flat)
  local fields = {}
  for i = 1, #flat, 2 do fields[flat[i]] = flat[i + 1] end
  return fields
end

local function value_of(item)
  -- The digits alone would be taken for an id, which is not compared.
  local digest = 'a value with the digest ' .. item.digest
  if #item.dump > MAX_VALUE_BYTES then return digest end
  local db, key = item.db, item.key
  local kind = call(db, 'TYPE', key).ok
  if kind == 'string' then return call(db, 'GET', key) end
  if kind == 'list' then return call(db, 'LRANGE', key, 0, -1) end
  if kind == 'set' then return call(db, 'SMEMBERS', key) end
  if kind == 'hash' then return by_name(call(db, 'HGETALL', key)) end
  if kind == 'zset' then return by_name(call(db, 'ZRANGE', key, 0, -1, 'WITHSCORES')) end
  if kind == 'stream' then return call(db, 'XLEN', key) end
  return digest
end

-- Returns three strings for each key that differs from the index: its name, 'expires' or nothing, and its value
-- as JSON, or nothing if it is gone.
local function compare(items)
  local earlier, reply = {}, {}
  local function add(key, ttl, json)
    for _, text in ipairs({key, ttl >= 0 and 'expires' or '', json}) do table.insert(reply, text) end
  end
  for _, entry in ipairs(index) do earlier[entry[1] .. ':' .. entry[2]] = entry end
  for _, item in ipairs(items) do
    local entry = earlier[item.db .. ':' .. item.key] or {}
    entry.is_present = true
    if entry[3] ~= item.digest then add(item.key, item.ttl, cjson.encode(value_of(item))) end
  end
  for _, entry in ipairs(index) do
    if not entry.is_present then add(entry[2], entry[4], '') end
  end
  return reply
end

-- Replaces a key, or deletes it if there is no dump. A group that has consumers stays, because a
-- worker creates its group only once, and fails without it.
local function replace(db, key, dump)
  local groups = call(db, 'TYPE', key).ok == 'stream' and call(db, 'XINFO', 'GROUPS', key) or {}
  if dump then call(db, 'RESTORE', key, 0, dump, 'REPLACE') else call(db, 'DEL', key) end
  for _, group in ipairs(groups) do
    local _, name, _, consumers = unpack(group)
    if consumers > 0 then redis.pcall('XGROUP', 'CREATE', key, name, '$', 'MKSTREAM') end
  end
end

-- Returns the digests of the dumps that it needs and was not given. If there are any, it changes nothing.
local function restore(items)
  local present, dumps, missing = {}, {}, {}
  for _, item in ipairs(items) do present[item.db .. ':' .. item.key] = item end
  for i = 3, #ARGV do dumps[redis.sha1hex(ARGV[i])] = ARGV[i] end
  for _, entry in ipairs(index) do
    local db, key, digest = unpack(entry)
    entry.now = present[db .. ':' .. key] or {}
    entry.now.is_wanted = true
    if entry.now.digest ~= digest and not dumps[digest] then table.insert(missing, digest) end
  end
  if #missing > 0 then return missing end

  for _, item in ipairs(items) do
    if not item.is_wanted then replace(item.db, item.key, nil) end
  end
  for _, entry in ipairs(index) do
    local db, key, digest, ttl = unpack(entry)
    if entry.now.digest ~= digest then replace(db, key, dumps[digest]) end
    if ttl >= 0 then
      call(db, 'PEXPIRE', key, string.format('%.0f', ttl))
    elseif entry.now.ttl ~= ttl then
      call(db, 'PERSIST', key)
    end
  end
  return {}
end

local items = scan()
if not items then
  return {err = ('it holds more than %d keys or %d MB; start with less data'):format(MAX_KEYS, MAX_MEGABYTES)}
end
return ({save = save, compare = compare, restore = restore})[ARGV[1]](items)
