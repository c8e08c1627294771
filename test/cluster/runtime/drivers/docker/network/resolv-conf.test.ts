/** Tests the resolv.conf of a container that has only internal networks, whose queries some engines do not forward. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import t from 'tap'
import { planResolvConf } from '../../../../../../lib/runtime/drivers/docker/network/resolv-conf.js'
import { PayloadFiles } from '../../../../../../lib/runtime/drivers/docker/payload-files.js'

const back = { id: 'b', name: 'back', engine: { internal: true } }
const specOf = (more = {}) => ({ networks: [back], secrets: [], configs: [], ...more })
const file = (data: string, isMounted: boolean) => ({ name: 'resolv.conf', data, ...(isMounted && { path: '/etc/resolv.conf' }) })
const isMounted = (spec = {}, info = {}) => plan(spec, info)?.path !== undefined
const plan = (spec = {}, info = {}) =>
  planResolvConf(specOf(spec) as never, '10.0.2.1', { ServerVersion: '20.10.24+dfsg1', DockerRootDir: '/', ...info } as never)

t.test("it names the node's server first, and keeps the task's own settings", async (t) => {
  const servers = 'nameserver 10.0.2.1\nnameserver 127.0.0.11\n'
  t.strictSame(plan(), file(`${servers}options ndots:0\n`, true))
  const dns = { search: ['a.test', 'b.test'], options: ['ndots:3', 'timeout:1'] }
  t.equal(plan({ container: { dns } })?.data, `${servers}search a.test b.test\noptions ndots:3 timeout:1 ndots:0\n`)
  for (const networks of [[], [back, { id: 'f', name: 'front' }]]) t.equal(plan({ networks }), undefined)
})

t.test('it is mounted only where the engine may need it, and can mount it', async (t) => {
  const versions = { '20.10.24+dfsg1': true, '25.0.5': true, '26.1.2': true, '26.1.3': false, '26.1.10': false, '28.5.2': false }
  for (const [ServerVersion, expected] of Object.entries(versions)) t.equal(isMounted({}, { ServerVersion }), expected)
  for (const info of [{ DockerRootDir: '/no/such/dir' }, { SecurityOptions: ['name=selinux'] }])
    t.equal(isMounted({}, info), false)
  for (const own of [{ mounts: [{ target: '/etc/resolv.conf' }] }, { configs: [{ target: 'etc/resolv.conf' }] }])
    t.equal(isMounted(own), false)
  for (const other of [{ mounts: [{ target: '/host/etc/resolv.conf' }] }, { secrets: [{ target: 'etc/resolv.conf' }] }])
    t.equal(isMounted(other), true, 'a file of that name in another directory does not count')
  const withoutServer = planResolvConf(specOf() as never, undefined, { ServerVersion: '20.10.24', DockerRootDir: '/' } as never)
  t.strictSame(withoutServer, file('nameserver 127.0.0.11\noptions ndots:0\n', false))
})

t.test(
  'a container is reused after a change of the engine',
  { skip: process.platform !== 'linux' && 'needs /dev/shm' },
  async (t) => {
    const node = t.testdir()
    const files = new PayloadFiles('/dev/shm', node)
    t.teardown(() => files.keepOnly(new Set()))
    const taskOf = (id: string) => ({ id, spec: specOf(), secrets: new Map(), configs: new Map() }) as never
    for (const wasMounted of [true, false]) {
      const first = await files.write(taskOf('first'), file('old', wasMounted))
      await files.remove(taskOf('first'))
      t.notOk(existsSync(first.dir ?? ''))
      const written = await files.write(taskOf('second'), file('new', !wasMounted))
      const { dir = '' } = await files.moveInto(taskOf('second'), written, { HostConfig: { Mounts: first.mounts } } as never)
      t.strictSame(readdirSync(dir), ['resolv.conf'])
      t.strictSame(
        first.mounts.map(({ Source }) => readFileSync(Source, 'utf8')),
        wasMounted ? ['new'] : [],
      )
      await files.remove(taskOf('second'))
      t.notOk(existsSync(dir))
    }
  },
)
