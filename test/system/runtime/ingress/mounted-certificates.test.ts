/** Tests that tasks get a route's certificate as a file, and each renewal, with Pebble. See acme.test.ts for the fixture. */
import t from 'tap'
import type { Cluster, TaskTemplate } from '../../../../lib/index.js'
import { acmeSecretName } from '../../../../lib/model/traffic/http-route.js'
import { a, acmePort, addRoutes, b, far, httpPort } from '../../../cluster/runtime/ingress/http-site.js'
import { eventually } from '../../../support/engine.js'
import { hasPebble, startPebble } from '../../../support/pebble.js'

/** Prints the serial number of the certificate in its only secret, if the file has its key too. */
const server = `const [fs, crypto, dir] = [require('fs'), require('crypto'), process.env.SKEIN_SECRETS]
  const pem = fs.readFileSync(dir + '/' + fs.readdirSync(dir)[0])
  const leaf = new crypto.X509Certificate(pem)
  if (leaf.checkPrivateKey(crypto.createPrivateKey(pem))) console.log(leaf.serialNumber)
  setInterval(() => {}, 60000)`

function create(cluster: Cluster, name: string, files: Pick<TaskTemplate, 'secrets' | 'certificates'>) {
  const task = { command: [process.execPath, '-e', server], ...files }
  return cluster.services.create({ name, task, placement: { constraints: [`node.id == ${b.id}`] }, update: { monitorMs: 200 } })
}

/** Waits until the service prints the serial number of the host's current certificate. */
async function usesCurrent(cluster: Cluster, name: string, host: string): Promise<void> {
  await eventually(`${name} has the certificate`, async () => {
    const { serial } = (await cluster.certificates.list()).items.find((each) => each.host === host) ?? {}
    return (await Array.fromAsync(cluster.services.logs(name))).some(({ text }) => text === serial)
  })
}

t.test(
  'services get the first certificate and each renewal',
  { skip: !hasPebble && 'needs pebble', timeout: 240_000 },
  async (t) => {
    const pebble = await startPebble(t.testdir(), acmePort, httpPort, { 'mail.test': far, 'chat.test': far })
    t.teardown(pebble.stop)
    await create(a, 'mail', { certificates: ['mail.test'] })
    await addRoutes({ host: 'mail.test', tls: 'acme' })
    await usesCurrent(a, 'mail', 'mail.test')
    await create(a, 'by-name', { secrets: [acmeSecretName('mail.test')] })
    await usesCurrent(a, 'by-name', 'mail.test')
    await a.certificates.renew('mail.test', { wait: true })
    for (const name of ['mail', 'by-name']) {
      await usesCurrent(a, name, 'mail.test')
      t.equal((await a.tasks.list({ service: name })).items.length, 2, `${name} has started once for each certificate`)
    }

    await a.namespaces.create({ name: 'team', allow: ['all'], hosts: ['chat.test'] })
    const team = a.namespace('team')
    for (const [cluster, host] of [
      [team, 'mail.test'],
      [team, '*.test'],
      [a, 'chat.test'],
      [a, '*.test'],
    ] as const)
      await t.rejects(create(cluster, 'foreign', { certificates: [host] }), { message: /certificates\[0\].*must own every name/ })
    await create(team, 'chat', { certificates: [{ host: 'chat.test', target: 'tls.pem' }] })
    await team.services.update('chat', (spec) => ({
      ...spec,
      routes: [{ host: 'chat.test', tls: 'acme', redirectTo: 'web.test' }],
    }))
    await usesCurrent(team, 'chat', 'chat.test')
  },
)
