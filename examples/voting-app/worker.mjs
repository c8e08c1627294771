// Moves votes from the queue to the database. A vote leaves the queue only after it is stored.
import { setTimeout as sleep } from 'node:timers/promises'
import { call } from './serve.mjs'

for (;;) {
  try {
    for (const vote of await call('GET', 'http://queue/')) {
      await call('POST', 'http://db/', vote)
      await call('DELETE', 'http://queue/', vote)
    }
  } catch (error) {
    console.error(`trying again: ${error.message}`)
  }
  await sleep(500)
}
