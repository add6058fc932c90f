-- SPDX-License-Identifier: Apache-2.0
-- A script for wrk with one thread. It counts the answers that have status 200 and every instance id in its arguments.

local worker
local ids = {}
correct = 0 -- global, so that done() can read it from the thread

function setup(thread)
    worker = thread
end

function init(arguments)
    for number, id in ipairs(arguments) do
        ids[number] = '"' .. id .. '"'
    end
end

function response(status, _, body)
    if status ~= 200 then return end
    for _, id in ipairs(ids) do
        if not body:find(id, 1, true) then return end
    end
    correct = correct + 1
end

function done(summary)
    local errors = summary.errors
    print(string.format('{"answers": %d, "correct": %d, "errors": %d, "seconds": %f}', summary.requests, worker:get("correct"),
        errors.connect + errors.read + errors.write + errors.timeout, summary.duration / 1e6))
end
