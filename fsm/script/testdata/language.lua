-- Each line is compared with redis-server. These are the constructs that the old engine got wrong.
local a, b = 1, 2 a, b = b, a return a, b
local last, tokens, now = 1, 5, 4 last, tokens = now, tokens + (now - last) return last, tokens
local t, i = {}, 1 i, t[i] = i + 1, 20 return t, i
local ttl, t = 60, {} ttl = t[1] and tonumber(t[1]) return ttl
local got = true local function refused() return false end got = refused() and true return got
local t, n = {x = 1}, 0 for i = 1, 3 do for _, v in next, t do n = n + v end end return n
local s = '' for _ in ipairs{1, 2} do end for _, v in next, {'a', 'b', 'c'} do s = s .. v end return s
return '0100' + 0, -'010', '000123' + 1, '5\r\n' * 2, '0x10' + 0
local seen = {} seen[50000000] = true seen[4711] = true return #seen
local t = {'a', 'b', [100] = 'z'} table.insert(t, 'c') return t
local function f() return -2, 3 end return {'OK', 7, ttl = f()}
local function f() return 'x' end return loadstring('return {' .. ('1,'):rep(50) .. '(...)()}')(f)
local x = 7 for i = 1, 5 do x = (x * 1103515245 + 12345) % 2147483647 end return x
return 1 % 0.1, -5 % 3, 5 % -3, math.floor(math.log10(1e15)), 1.1 ^ 10
local tonumber = function(x) return tonumber(x) or 0 end return tonumber('x')
local f for i = 1, 3 do if i == 2 then local v = i * 10 f = function() return v end break end end local a, b, c, d, e = 7, 7, 7, 7, 7 return f()
local n = 0 for _, v in ipairs({1, 2}) do if false then n = 5 end n = n + 1 end return n
return cjson.decode('{"goto":1}').goto
assert(false, 'over the limit')
-- A function keeps only the first of the constants 0 and -0 that it loads.
local a = 0 return tostring(-0)
local a = nil and 0 and 1 return tostring(-0)
local a = not (1 or 0) return tostring(-0)
local x local a = (x or (x or 0)) and 1 return tostring(-0), a
local x local a = (x or 0) or 1 return tostring(-0), a
local x if x or 0 then return tostring(-0) end
local x while not (x and 0) do return tostring(-0) end
-- load calls its reader only as far as it needs to.
local i = 0 local f, e = load(function() i = i + 1 return ('*a = 123'):sub(i, i) end) return i, e
return load(function() return '* ' end)
local i = 0 return load(function() i = i + 1 return ({'ret', 'urn ', 4, 2})[i] end)()
return load(function() return {} end)
local i = 0 return load(function() i = i + 1 if i > 1 then error('late') end return 'return 1' end)
