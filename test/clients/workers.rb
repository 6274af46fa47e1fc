# A Sidekiq application with default settings. Run as a program, it produces jobs.
# workers_programs_test.go describes the protocol.
require "sidekiq"

Redis.silence_deprecations = true
sentinels = ENV["SENTINELS"].split.map { |address| %i[host port].zip(address.split(":")).to_h }
Sidekiq.redis = sentinels.empty? ? {url: "redis://#{ENV["ADDRESS"]}"} : {url: "redis://mymaster", sentinels: sentinels}

def record(event, what)
  File.write(ENV["EVENTS"], "#{event} #{what}\n", mode: "a")
end

# Job records that it has run.
class Job
  include Sidekiq::Worker

  def perform(n)
    record("done", n)
  end
end

if $PROGRAM_NAME == __FILE__
  1.step do |n|
    begin
      Job.perform_async(n)
      record("put", n)
    rescue => e
      record("error", e.inspect)
    end
    sleep 0.2
  end
end
