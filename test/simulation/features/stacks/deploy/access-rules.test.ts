/** Tests which deploys and rollbacks remove a route's access rule. `onSite(seed, test)` runs simulated hosts on virtual time. */
import t from 'tap'
import { fileOf, onSite } from './site.js'

const allow = ['10.0.0.0/8']
const refusal = { code: 'ERR_SKEIN_PRECONDITION', message: /allow of route shop\.test\/.*--revert-access-rules/ }

t.test('only a request removes an access rule', (t) =>
  onSite(1, async (site) => {
    const { stacks, services } = site.admin
    const deploy = (tag: string, rule = {}, o = {}) => {
      // The simulated site has no proxy that could probe a task's port.
      const { web } = JSON.parse(fileOf({ web: tag }, { replicas: 0 }).text).services
      const text = JSON.stringify({ services: { web: { ...web, 'x-skein-routes': [{ host: 'shop.test', port: 80, ...rule }] } } })
      return stacks.deploy({ name: 'app', text }, o)
    }
    const rule = async () => (await services.get('app_web')).spec.routes?.[0]?.allow
    const protect = () =>
      services.update('app_web', (spec) => ({ ...spec, routes: spec.routes?.map((each) => ({ ...each, allow })) ?? [] }))
    await deploy('v1')
    await protect()
    await t.rejects(deploy('v2'), refusal)
    await deploy('v2', { allow })
    await stacks.rollback('app')
    t.strictSame(await rule(), allow)
    await deploy('v3')
    t.equal(await rule(), undefined, 'the files have dropped it')
    await deploy('v2', { allow })
    await services.rollback('app_web')
    t.strictSame(await rule(), allow, 'it came with the version that is rolled back')
    await stacks.rollback('app', { to: 1, revertAccessRules: true })
    t.equal(await rule(), undefined)
    await deploy('v3')
    await protect()
    await stacks.rollback('app')
    await t.rejects(deploy('v3'), refusal, 'a rollback has kept it, and it is still in no file')
    await deploy('v3', {}, { revertAccessRules: true })
    t.equal(await rule(), undefined)
    const deployOtherFile = (tag: string) => stacks.deploy(fileOf({ worker: tag }, { replicas: 0 }))
    await protect()
    await deployOtherFile('v1')
    await t.rejects(deploy('v4'), refusal, 'a deploy of a file without the service does not declare it')
    await deploy('v4', { allow })
    await deployOtherFile('v2')
    await deploy('v5')
    t.equal(await rule(), undefined, 'nor does it hide what the file of the service has declared')
  }),
)
