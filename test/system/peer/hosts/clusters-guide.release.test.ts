/** Runs the program of docs/guides/clusters.md on three hosts. */
import t from 'tap'
import { connect } from '../../../../lib/index.js'
import { blocks, page } from '../../../support/documents.js'
import { eventually, needsHosts, openHosts, type Program } from './hosts.js'

t.setTimeout(needsHosts.timeout)

t.test("the guide's program forms a cluster that takes writes after its first host has died", { ...needsHosts }, async (t) => {
  const programs: Program[] = []
  let join: string | undefined
  for (const [at, host] of (await openHosts(t, 3)).entries()) {
    host.save('host.mjs', blocks(page('guides/clusters'), 'js')[0] ?? '')
    const program = host.node(['host.mjs', `m${at + 1}`], { SKEIN_JOIN: join })
    await program.prints(new RegExp(`^m${at + 1} is start number ${at + 1}$`, 'm'))
    join ??= await program.prints(/skein:\/\/\S+/)
    programs.push(program)
  }
  await using client = await connect(join ?? '', { discover: true })
  await eventually('three vote', async () => (await client.clusterStatus()).quorum.mayLose === 1)
  await programs[0]?.end('SIGKILL')
  t.equal(await client.kv.increment('starts', 1, { deadlineMs: 60_000 }), 4)
})
