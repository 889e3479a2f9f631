require 'redis'
require 'sinatra/base'

class Notes < Sinatra::Base
  redis = Redis.new
  post('/notes/:name') { redis.set(params[:name], params[:text]) }
  get('/notes/:name') { redis.get(params[:name]) || 404 }
end

run Notes
