/**
 * Tests that upgrading the manager restarts no task. A worker compares its running tasks with the leader's assignments, so an
 * assignment from this build (`this`) must not count as different from the one that the last release sent.
 */
import t from 'tap'
import { connect } from '../../../../lib/index.js'
import { eventually } from '../../../support/cluster.js'
import { lacksRelease, lastRelease } from '../../../support/earlier-releases.js'
import { type Release, ReleaseYard } from '../../releases.js'

const options = { skip: lacksRelease(lastRelease), timeout: 200_000 }
t.setTimeout(options.timeout)

t.test(`an upgrade of the manager from ${lastRelease} replaces no task`, options, async (t) => {
  const yard = new ReleaseYard(lastRelease)
  t.teardown(() => yard.close())
  const start = (release: Release, name: string, ...flags: string[]) =>
    yard.start(release, name, '--no-docker', '--http-port', '0', '--https-port', '0', '--publish-address', '127.0.0.1', ...flags)
  const old = await start(lastRelease, 'm1', '--invite')
  const { manager = '', worker = '' } = old.ready.invite ?? {}
  await start('this', 'w1', '--join', worker)
  await using client = await connect(manager)
  const spec = (name: string, team: string) => ({
    name,
    labels: { team },
    task: {
      command: ['sh', '-c', 'echo pid $$; exec sleep 1000'],
      env: { TEAM: '{{.Service.Labels.team}}' },
      health: { command: ['true'], intervalMs: 250 },
    },
    ports: [{}],
    placement: { constraints: ['node.role==worker'] },
  })
  await client.services.create(spec('web', 'a'), { wait: true })
  // A label change replaces no task, although the task's environment has a template that uses the label.
  await client.services.update('web', () => spec('web', 'b'))
  const { items: before } = await client.tasks.list({ service: 'web' })
  const lines = async (): Promise<string[]> => {
    const all = []
    for await (const line of client.services.logs('web')) all.push(JSON.stringify(line).match(/pid \d+/)?.[0] ?? '')
    return all
  }
  const started = await eventually('it has printed its pid', async () => (await lines())[0])

  await old.end('SIGTERM')
  await start('this', 'm1')
  // The worker handles its assignments in order, so it has compared the first task by the time the second runs.
  await eventually('w1 is back', async () => (await client.nodes.get('w1')).state === 'ready')
  await client.services.create(spec('later', 'a'), { wait: true })
  t.match((await client.tasks.list({ service: 'web' })).items, [{ id: before[0]?.id, observed: 'running' }])
  t.strictSame(await lines(), [started])
})
