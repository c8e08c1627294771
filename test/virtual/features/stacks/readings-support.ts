/**
 * The fixture for testing "readings", which are the rules (Swarm's or Compose's) by which stack files are interpreted. It starts
 * a cluster with a fake Docker engine in virtual time, writes a project's files, and runs the CLI on them in this process.
 */
import { once } from 'node:events'
import { type Client, inlineDriver, type RuntimeDriver } from '../../../../lib/index.js'
import { makeScratchDir, type Project, skein, writeProject } from '../../../cluster/features/stacks/compose/readings/support.js'
import { connect, eventually, startCluster, startPeer, type Teardown } from '../../support.js'

export async function startSite(t: Teardown, project: Project) {
  const { client } = await startCluster(t, { managers: 1 })
  const inline = inlineDriver({ functions: { serve: async ({ signal }) => void (await once(signal, 'abort')) } })
  const driver: RuntimeDriver = {
    ...inline,
    name: 'docker',
    abilities: ['images', 'mounts', 'networks', 'exec'],
    async prepare(task, signal) {
      const serving = { ...task, spec: { ...task.spec, command: ['serve'] } }
      return Object.assign(await inline.prepare(serving, signal), { exec: async () => 0 })
    },
  }
  await startPeer(t, { name: 'h1', join: await client.invite('worker'), drivers: [driver] })
  await eventually('all are ready', async () => (await client.nodes.list()).items.every((node) => node.state === 'ready'))
  const url = await client.invite('manager')
  const cwd = writeProject(`${makeScratchDir(t)}/shop`, project)
  const run = async (line: string, more = {}) => {
    const outcome = await skein(cwd, project, line, { connect: () => connect(url), ...more })
    if (outcome.code !== 0) throw new Error(`skein ${line}: ${outcome.err}`)
    return outcome
  }
  return { client, cwd, run }
}

export async function specsIn(client: Client) {
  return (await client.services.list()).items.map(({ spec }) => spec).toSorted((a, b) => b.name.localeCompare(a.name))
}
