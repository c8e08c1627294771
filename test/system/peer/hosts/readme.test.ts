/** Runs the README's program on three hosts, as the README says, and kills each process in turn. */
import t from 'tap'
import { connect } from '../../../../lib/index.js'
import { blocks, read } from '../../../support/documents.js'
import { eventually, type Host, needsHosts, openHosts, type Program } from './hosts.js'

t.setTimeout(needsHosts.timeout)
const readme = read('README.md')
const runsHere = /^the service runs here$/m

t.test('the README contains no token', async (t) => t.notMatch(readme, /SKN-/))

t.test("the README's program keeps its service, and names who leads, joins and is gone", { ...needsHosts }, async (t) => {
  const hosts = await openHosts(t, 3)
  for (const host of hosts) host.save('cluster.mjs', blocks(readme, 'js')[0] ?? '')
  const names = ['a', 'b', 'c']
  const [, LISTEN] = /start the first with `LISTEN=(\S+)`/.exec(readme) ?? []
  let join = ''
  const start = (at: number): Program =>
    at === 0
      ? (hosts[0] as Host).node(['cluster.mjs', 'a'], { LISTEN })
      : (hosts[at] as Host).node(['cluster.mjs', names[at] ?? '', join])

  const first = start(0)
  join = await first.prints(/skein:\S+/)
  await first.prints(runsHere)
  const running = [first, start(1), start(2)]
  for (const program of running) await program.prints(/^a leads$/m)
  for (const name of ['b', 'c']) await first.prints(new RegExp(`^${name} is alive$`, 'm'))

  for (const [at, name] of names.entries()) {
    const others = running.filter((_, each) => each !== at)
    const lastLeaders = () => new Set(others.map(({ output }) => output.match(/^\w+(?= leads$)/gm)?.at(-1)))
    const marks = others.map(({ output }) => output.length)
    const allPrint = (line: string) =>
      eventually(`the others print "${line}"`, async () => others.every(({ output }, each) => output.includes(line, marks[each])))
    await eventually('three vote', async () => {
      await using client = await connect(join)
      return (await client.clusterStatus()).quorum.mayLose === 1
    })
    await running[at]?.end('SIGKILL')
    await allPrint(`${name} is gone\n`)
    await eventually('they agree on a leader', async () => {
      const [leader = '', another] = lastLeaders()
      return another === undefined && leader !== name && names.includes(leader)
    })
    await eventually('one of them runs the service', async () => others.some(({ output }) => runsHere.test(output)))
    const restarted = start(at)
    running[at] = restarted
    await restarted.prints(/^[abc] leads$/m)
    await allPrint(`${name} is alive\n`)
    t.equal(running.filter(({ output }) => runsHere.test(output)).length, 1, `after the loss of ${name}, the service runs once`)
  }
})
