/** Tests `PeerLifecycle`, which starts the components (parts) of a peer in order and stops them in reverse order. */
import t from 'tap'
import { PeerLifecycle, type PeerPart } from '../../../lib/peer/parts.js'

function recorder() {
  const calls: string[] = []
  const record = async (call: string): Promise<void> => void calls.push(call)
  const part = (name: string, opened?: Promise<void>): PeerPart => {
    let isOpen = false
    const start = async (): Promise<void> => {
      await opened
      isOpen = true
      await record(`start ${name}`)
    }
    return { name, start, stop: () => (isOpen ? record(`stop ${name}`) : undefined) }
  }
  return { calls, part, logger: { error: (fields: object) => void calls.push(Object.values(fields).join(': ')) } }
}

t.test('parts start in order and stop once in reverse order, even if one fails to stop', async (t) => {
  const { calls, part, logger } = recorder()
  const parts = new PeerLifecycle([part('a'), { name: 'b', stop: () => Promise.reject(new Error('stuck')) }, part('c')], logger)
  await parts.start(new AbortController().signal)
  await parts.stop()
  await parts.stop()
  t.same(calls, ['start a', 'start c', 'stop c', 'b: stuck', 'stop a'])
})

t.test('a stop during the start skips later parts, and a second pass closes the part that was opening', async (t) => {
  const { calls, part, logger } = recorder()
  const [opened, stopping] = [Promise.withResolvers<void>(), new AbortController()]
  const parts = new PeerLifecycle([part('slow', opened.promise), part('later')], logger)
  const started = parts.start(stopping.signal)
  stopping.abort()
  await parts.stop()
  opened.resolve()
  await t.rejects(started, { code: 'ERR_SKEIN_STOPPED' })
  await parts.stop()
  t.same(calls, ['start slow', 'stop slow'])
})
