// Stores each vote in a file named by its id, so a vote that arrives twice counts once.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { serve } from './serve.mjs'

mkdirSync('/data', { recursive: true })

serve({
  'POST /': ({ id, option }) => writeFileSync(`/data/${encodeURIComponent(id)}.vote`, option),
  'GET /': () => {
    const counts = new Map()
    for (const file of readdirSync('/data')) {
      const option = readFileSync(`/data/${file}`, 'utf8')
      counts.set(option, (counts.get(option) ?? 0) + 1)
    }
    return [...counts]
  },
})
