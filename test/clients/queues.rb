# Sidekiq's client, its scheduler with its script, and its way to fetch. Usage: ruby queues.rb HOST:PORT,... STAGE
#
# It works until the stage (see protocol.go) says stop, and writes what queues.mjs does.
require "json"
require "sidekiq"
require "sidekiq/fetch"
require "sidekiq/scheduled"

addresses, stage = ARGV
Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::ERROR
Sidekiq.redis = {url: "redis://#{addresses.split(",").last}"}

times = []
errors = Hash.new(0)
repeat = lambda do |&step|
  Thread.new do
    loop do
      step.call
    rescue => e
      errors[e.message] += 1
    end
  end
end

scheduler = Sidekiq::Scheduled::Enq.new
repeat.call do
  scheduler.enqueue_jobs
  sleep 0.01
end
2.times do
  fetch = Sidekiq::BasicFetch.new(queues: %w[urgent default], strict: true)
  repeat.call do
    work = fetch.retrieve_work
    times[JSON.parse(work.job)["args"].first] += 1 if work
  end
end

rounds = 0
until File.exist?(File.join(stage, "stop"))
  sleep 0.005
  next if times.count(0) >= 20
  n = (times << 0).size - 1
  job = {"class" => "Mail", "args" => [n], "queue" => n % 3 == 0 ? "urgent" : "default"}
  job["at"] = Time.now.to_f + 0.02 if n.odd?
  begin
    Sidekiq::Client.push(job)
  rescue => e
    errors[e.message] += 1
  end
  File.write(File.join(stage, "round-#{rounds += 1}"), "") if times.size - times.count(0) >= 20 * (rounds + 1)
end
finish = Time.now + 30
sleep 0.02 while times.include?(0) && Time.now < finish
puts JSON.generate([{library: "sidekiq", version: Sidekiq::VERSION, errors: errors, begun: times.size, lost: times.count(0), twice: times.count { |n| n > 1 }}])
