-- The helpers of every program. The generator joins these lines into line 1 of the program.

-- Redis's collector marks deleted string keys as dead, which changes where a table puts later keys.
collectgarbage("stop")

local trace, fuel = {}, 0

-- show lists the number keys of a table in traversal order, and then the other keys sorted.
local function show(v, depth)
  local kind = type(v)
  if kind == "number" then return string.format("%.17g", v) end
  if kind == "string" then return '"' .. v .. '"' end
  if kind == "boolean" then return tostring(v) end
  if kind ~= "table" or depth == 0 then return kind end
  local numbers, others = {}, {}
  for k, e in pairs(v) do
    local list = type(k) == "number" and numbers or others
    list[#list + 1] = show(k, 0) .. "=" .. show(e, depth - 1)
  end
  table.sort(others)
  return "{#" .. #v .. " " .. table.concat(numbers, ",") .. ";" .. table.concat(others, ",") .. "}"
end

-- L records its arguments as one line of the trace.
local function L(...)
  if #trace > 300 then return end
  local line = {...}
  for i = 1, select("#", ...) do line[i] = show(line[i], 2) end
  trace[#trace + 1] = table.concat(line, " ")
end

-- T is L without the sign of a NaN, and returns its arguments.
local function T(...)
  L(...)
  trace[#trace] = trace[#trace]:gsub("%-nan", "nan")
  return ...
end

-- R starts a section, and Z returns the trace.
local function R(name) fuel = 40 trace[#trace + 1] = "== " .. name end
local function Z() return table.concat(trace, "\n") end

-- K reports whether the section has used up its function calls.
local function K() fuel = fuel - 1 return fuel < 0 end

-- N, I and S turn any value into a number, a small integer and a short string. P passes values on.
local function N(v) return tonumber(v) or 0 end
local function I(v) v = N(v) return v > -9 and v < 9 and math.floor(v) or 2 end
local function S(v) return v ~= v and "nan" or type(v) == "string" and v:sub(1, 12) or show(v, 0) end
local function P(...) return ... end
