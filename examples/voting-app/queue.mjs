// Holds votes in memory until the worker has stored them.
import { serve } from './serve.mjs'

const waiting = new Map()

serve({
  'POST /': ({ id, option }) => void waiting.set(id, { id, option }),
  'GET /': () => [...waiting.values()].slice(0, 100),
  'DELETE /': ({ id }) => waiting.delete(id),
})
