/** Tests how the Docker-style flags of `skein run`, `service create` and `service update` become a service spec. */
import { Command } from 'commander'
import t from 'tap'
import { changeSpec } from '../../../../lib/frontends/cli/service-spec/change.js'
import { addChangeOptions, changesFrom } from '../../../../lib/frontends/cli/service-spec/options.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

/** Runs a command line against a fake cluster, and returns the spec of the service that it creates. */
async function created(line: string): Promise<ServiceSpec> {
  const deps = fakeDeps()
  if ((await run(deps, line)) !== 0) throw new Error(deps.err())
  return deps.state.calls.find(({ method }) => method === 'services.create')?.args[0] as ServiceSpec
}

function updated(spec: ServiceSpec, flags: string): ServiceSpec {
  const context = { cwd: '/', env: {}, fileEnv: {} }
  const command = addChangeOptions(new Command().exitOverride(), context).parse(flags.split(' '), { from: 'user' })
  return changeSpec(spec, changesFrom('update', command.opts(), context))
}

t.test("run and service create take Docker's flags", async (t) => {
  const flags = [
    '--name web -p 8080:80 -v data:/data --mount dst=/nas,src=nas,ro,"volume-opt=o=addr=nas,rw" --init -u 7 --cap-drop ALL',
    '--ulimit nofile=1:2 --secret src=key,uid=7,mode=0440 --health-http 80/up --update-order start-first --depends-on db',
  ].join(' ')
  const spec = await created(`run app:1 ${flags} -- serve -v`)
  t.strictSame(spec, {
    name: 'web',
    task: {
      image: 'app:1',
      command: ['serve', '-v'],
      secrets: [{ secret: 'key', uid: 7, mode: 0o440 }],
      mounts: [
        { type: 'volume', source: 'data', target: '/data' },
        { type: 'volume', source: 'nas', target: '/nas', readOnly: true, driverOptions: { o: 'addr=nas,rw' } },
      ],
      container: { user: '7', init: true, capDrop: ['ALL'], ulimits: { nofile: { soft: 1, hard: 2 } } },
      health: { http: { path: '/up', port: 80 } },
    },
    ports: [{ published: 8080, target: 80 }],
    update: { order: 'start-first' },
    dependsOn: ['db'],
  })
  t.strictSame(await created(`service create --image app:1 ${flags} serve -v`), spec)
  t.match((await created('run localhost:5000/team/app:1')).name, /^app-\w{5}$/)
})

t.test('flags choose the mode, and contradictions are refused', async (t) => {
  t.equal((await created('run app --mode global')).mode, 'global')
  t.strictSame((await created('run app --mode replicated-job --replicas 4 --max-concurrent 2')).mode, {
    job: { completions: 4, parallel: 2 },
  })
  t.strictSame((await created('run app --schedule @daily')).mode, { job: {}, schedule: { cron: '@daily' } })
  await t.rejects(created('run app --mode global --replicas 2'), /--replicas does not apply/)
  await t.rejects(created('run app --mount colour=red'), /Unknown key colour/)
  await t.rejects(created('service create --init -- x'), /applies only to containers/)
  await t.rejects(created('service update web --mode global'), /keeps its mode/)
})

t.test('an update changes single settings of a container', async (t) => {
  const container = { init: true, capAdd: ['CAP_CHOWN'], aliases: { back: ['web'] } }
  const mounts = [{ type: 'tmpfs', target: '/a' }] as const
  const web = {
    name: 'web',
    ports: ['80-81:90-91'],
    task: { image: 'app', networks: ['back'], container, mounts, health: { command: ['ok'], retries: 2 } },
  }
  t.strictSame(updated(web, '--image app:2'), { ...web, task: { ...web.task, image: 'app:2' } })
  t.strictSame(updated(web, '--publish-rm 90 --publish-add 82:90').ports, [
    { published: 81, target: 91 },
    { published: 82, target: 90 },
  ])
  t.strictSame(updated(web, '--mount-add data:/a').task.mounts, [{ type: 'volume', source: 'data', target: '/a' }])
  t.strictSame(updated(web, '--no-init --cap-drop chown --network-rm back').task.container, { capDrop: ['chown'] })
  t.strictSame(updated(web, '--health-tcp 90').task.health, { tcp: { port: 90 }, retries: 2 })
  t.strictSame(updated(web, '--no-healthcheck').task.health, { disabled: true })
})
