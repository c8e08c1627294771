/** Tests what a new user is told after the usual first mistakes, in virtual time. */
import t from 'tap'
import { inlineDriver } from '../../lib/index.js'
import { fakeDeps, run } from '../frontends/cli/fake-deps.js'
import { clock, connect, eventually, startPeer } from './support.js'

t.test("a crash's event and the failed deploy show the error's message, however long its stack trace is", async (t) => {
  const crash = async ({ log }: { log(line: string): void }) => {
    for (const line of ['Error: no database', ...Array(40).fill('    at connect (db.js:1:1)')]) log(line)
    throw new Error('crashed')
  }
  const peer = await startPeer(t, { listen: '127.0.0.1:0', drivers: [inlineDriver({ functions: { crash } })] })
  const spec = { name: 'web', task: { driver: 'inline', command: ['crash'] }, restart: { when: 'none' } } as const
  await t.rejects(peer.services.create(spec, { wait: true }), { message: /\n {2}Error: no database\n/ })
  const deps = fakeDeps({ env: { SKEIN_CONNECT: await peer.invite('manager') }, clock, connect })
  await eventually('the event is listed', async () => (await run(deps, 'events')) === 0 && deps.out().includes('db.js'))
  t.match(deps.out(), '  | Error: no database\n')
})
