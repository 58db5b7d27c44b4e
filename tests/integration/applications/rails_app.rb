# Rails' Active Record, with the database.yml that is its argument. __init__.py says what it does.
require "logger"
require "yaml"
require "active_record"
require "active_support/core_ext/numeric/time"

TABLE = ENV.fetch("TABLE")
ActiveRecord::Base.establish_connection(YAML.load_file(ARGV[0]).fetch("production"))
ActiveRecord::Base.schema_migrations_table_name = "#{TABLE}_migrations"
ActiveRecord::Migration.verbose = false

class CreateItems < ActiveRecord::Migration[6.1]
  def change = create_table(TABLE)
end

class AddPeriod < ActiveRecord::Migration[6.1]
  def change = add_column(TABLE, :period, :interval)
end

class Item < ActiveRecord::Base
  self.table_name = TABLE
  attribute :period, :interval
end

def say(text) = $stdout.syswrite("#{text.split.join(' ')}\n")

def request(worker, id)
  period = (id + 1).days
  Item.create!(id: id, period: period)
  say "wrote #{id}"
  answer = [Item.find(id).period, Item.where(period: period).pluck(:id)]
  return "wrong #{worker} #{id}: #{answer}" if answer != [period, [id]]

  "ok #{worker} #{Item.connection.select_value("SELECT server(#{worker})")}"
end

def work(worker)
  (0..).each do |number|
    begin
      say(Item.connection_pool.with_connection { request(worker, 2 * number + worker) })
    rescue ActiveRecord::ActiveRecordError, PG::Error => error
      say "error #{worker} #{error.inspect}"
    end
    sleep ENV.fetch("PAUSE_MS").to_i / 1000.0 if number >= ENV.fetch("BURST").to_i
  end
end

Item.connection_pool.with_connection do |connection|
  migrations = [CreateItems.new("CreateItems", 1), AddPeriod.new("AddPeriod", 2)]
  ActiveRecord::Migrator.new(:up, migrations, connection.schema_migration).migrate
end
Thread.abort_on_exception = true
[0, 1].map { |worker| Thread.new { work(worker) } }.each(&:join)
