/**
 * Tests `LeadershipRunner`, which starts a manager's controllers (background loops) when it becomes the leader, and stops them
 * when it loses leadership. In `log`, `+a4` and `-a4` are the start and stop of controller `a` in Raft term 4.
 */
import t from 'tap'
import { type Controller, LeadershipRunner } from '../../../../../lib/control/manager/controllers/leadership.js'

/** Controllers that record their starts and stops. Stopping waits for `release`. */
function recorded(log: string[], release: Promise<void> = Promise.resolve()): (term: number) => readonly Controller[] {
  return (term) =>
    ['a', 'b'].map((name) => ({
      name,
      start: () => log.push(`+${name}${term}`),
      stop: async () => {
        await release
        log.push(`-${name}${term}`)
      },
    })) as unknown as readonly Controller[]
}
const noError = (error: unknown): void => {
  throw error
}

t.test('controllers start in order when a term begins, and stop in reverse order', async (t) => {
  const log: string[] = []
  const leadership = new LeadershipRunner(recorded(log), noError)
  leadership.gained(4)
  while (log.length < 2) await Promise.resolve()
  t.equal(leadership.term, 4)
  await leadership.stop()
  t.same(log, ['+a4', '+b4', '-b4', '-a4'])
})

t.test('the controllers of one term have stopped before those of the next start', async (t) => {
  const log: string[] = []
  const release = Promise.withResolvers<void>()
  const leadership = new LeadershipRunner(recorded(log, release.promise), noError)
  leadership.gained(4)
  while (log.length < 2) await Promise.resolve()
  leadership.lost()
  leadership.gained(7)
  t.same(log, ['+a4', '+b4'], 'the old ones have not ended, so the new ones have not begun')
  release.resolve()
  while (leadership.term !== 7) await Promise.resolve()
  t.same(log, ['+a4', '+b4', '-b4', '-a4', '+a7', '+b7'])
  await leadership.stop()
})

t.test('no controller starts if leadership is lost before they could start', async (t) => {
  const log: string[] = []
  const leadership = new LeadershipRunner(recorded(log), noError)
  leadership.gained(4)
  leadership.lost()
  await leadership.stop()
  t.same(log, [])
  t.equal(leadership.term, undefined)
})

t.test('a controller that fails to stop does not keep the others from stopping', async (t) => {
  const log: string[] = []
  const errors: unknown[] = []
  const make = (): readonly Controller[] => [
    { name: 'good', start: () => undefined, stop: async () => void log.push('stopped') },
    { name: 'bad', start: () => undefined, stop: () => Promise.reject(new Error('no')) },
  ]
  const leadership = new LeadershipRunner(make, (error) => errors.push(error))
  leadership.gained(1)
  while (leadership.term !== 1) await Promise.resolve()
  await leadership.stop()
  t.same(log, ['stopped'])
  t.match(errors, [/controller bad did not stop cleanly: no/])
})

t.test('no controller starts if leadership is gained after stop', async (t) => {
  const log: string[] = []
  const leadership = new LeadershipRunner(recorded(log, Promise.resolve()), noError)
  await leadership.stop()
  leadership.gained(3)
  await new Promise((resolve) => setImmediate(resolve))
  t.same(log, [])
})
