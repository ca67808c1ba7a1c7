-- A script for wrk with one thread. Its arguments are the Authorization header, the form, and a text that every response must contain.
local worker, expected
wrong = 0 -- global, so that done can read it from the thread

function setup(thread)
  worker = thread
end

function init(args)
  wrk.method = "POST"
  wrk.headers["Content-Type"] = "application/x-www-form-urlencoded"
  wrk.headers["Authorization"], wrk.body, expected = args[1], args[2], args[3]
end

function response(status, _, body)
  if status ~= 200 or not body:find(expected, 1, true) then
    wrong = wrong + 1
  end
end

function done(summary, latency)
  local errors = summary.errors
  local failed = worker:get("wrong") + errors.connect + errors.read + errors.write + errors.timeout
  print("result:", summary.requests / summary.duration * 1e6, latency:percentile(50) / 1000, latency:percentile(99) / 1000, failed)
end
