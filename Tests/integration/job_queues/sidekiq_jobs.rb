# Runs a round of Sidekiq's jobs for each line of the input. The argument is the URL of the server.

require "sidekiq"
require "sidekiq/api"

class Count
  include Sidekiq::Worker

  # The first runs fail.
  def perform(name, failure_count)
    raise "this run fails on purpose" if Sidekiq.redis { |redis| redis.incr(name) } <= failure_count
  end
end

Sidekiq.options[:poll_interval_average] = 0.1

def wait_until
  sleep 0.05 until yield
end

unless Sidekiq.server?
  ENV["REDIS_URL"] = ARGV.fetch(0)
  spawn("sidekiq", "-r", File.expand_path(__FILE__), "-c", "2", "-q", "high", "-q", "default", in: :close, out: :err)
  $stdout.sync = true
  $stdin.each_line.with_index do |_, number|
    names = %w[plain urgent scheduled retried].map { |name| "#{name}:#{number}" }
    Count.perform_async(names[0], 0)
    Count.set(queue: "high").perform_async(names[1], 0)
    Count.perform_in(0.05, names[2], 0)
    Count.perform_async(names[3], 1)
    # Sidekiq would wait at least 15 seconds before the second run.
    wait_until { Sidekiq::RetrySet.new.size == 1 }
    Sidekiq::RetrySet.new.retry_all
    wait_until { Sidekiq.redis { |redis| redis.mget(names) } == %w[1 1 1 2] }
    # The heartbeat is a transaction on keys of several shards, and so is the removal of a queue.
    wait_until { Sidekiq::ProcessSet.new.size == 1 }
    Count.set(queue: "unserved").perform_async("never", 0)
    Sidekiq::Queue.new("unserved").clear
    raise "jobs are left" unless Sidekiq::Stats.new.enqueued.zero?

    puts "done"
  end
end
