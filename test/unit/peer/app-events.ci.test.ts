/**
 * Tests how a peer delivers events and log lines to the app that embeds it. An exception in the app's listener or logger must
 * become a process warning instead of reaching the peer.
 */
import { once } from 'node:events'
import t from 'tap'
import { safeLogger } from '../../../lib/base/loggers.js'
import { AppEvents } from '../../../lib/peer/app-events.js'

t.test('an exception in a listener becomes a process warning with its stack', async (t) => {
  const events = new AppEvents()
  events.on('leader', () => {
    throw new Error('app bug')
  })
  const warned = once(process, 'warning')
  events.notify('leader', { leader: 'a', name: 'a', term: 1 })
  const [warning] = (await warned) as [Error & { detail: string }]
  t.equal(warning.message, "a listener for 'leader' threw: app bug")
  t.match(warning.detail, /app-events\.ci\.test/)
})

t.test('a throwing logger causes one warning, and other lines are still logged', async (t) => {
  const lines: string[] = []
  const logger = safeLogger({
    debug: () => {
      throw new Error('disk full')
    },
    info(_o, msg) {
      lines.push(msg)
    },
    warn() {},
    error() {},
  })
  const warnings: string[] = []
  const onWarning = ({ message }: Error): number => warnings.push(message)
  process.on('warning', onWarning)
  logger.debug({}, 'first')
  logger.debug({}, 'second')
  logger.info({}, 'third')
  await new Promise(setImmediate)
  process.off('warning', onWarning)
  t.same(lines, ['third'])
  t.same(warnings, ['the logger threw at debug "first": disk full'])
})

t.test('each loss of the leader is reported once', async (t) => {
  const events = new AppEvents()
  const seen: string[] = []
  events.on('leader', ({ leader, term }) => void seen.push(`${leader} ${term}`))
  for (const [term, leader] of ['a', undefined, undefined, undefined, 'b', undefined].entries())
    events.leaderChanged({ leader, name: leader, term })
  t.same(seen, ['a 0', 'undefined 1', 'b 4', 'undefined 5'])
})

t.test('a new listener hears of the present leader once, unless it is removed or a newer event comes first', async (t) => {
  const events = new AppEvents()
  const seen: string[] = []
  const listener = (who: string) => (event: { name: string }) => void seen.push(`${who}: ${event.name}`)
  const lead = (name: string | undefined, term: number) => events.leaderChanged({ leader: name, name, term })
  lead('a', 1)
  const removed = listener('removed')
  events.listen('leader', listener('first'))
  events.listen('leader', removed)
  events.off('leader', removed as never)
  t.same(seen, [], 'not before `on` has returned')
  await new Promise(setImmediate)
  events.listen('leader', listener('second'))
  lead('b', 2)
  await new Promise(setImmediate)
  t.same(seen.splice(0), ['first: a', 'first: b', 'second: b'])
  events.removeAllListeners()
  lead(undefined, 3)
  events.listen('leader', listener('third'))
  await new Promise(setImmediate)
  t.same(seen, [])
})
