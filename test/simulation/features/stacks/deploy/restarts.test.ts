/**
 * Tests when a routed service in Compose mode stops first, which lets it keep its container. `onSite(seed, test)` runs three
 * simulated hosts on virtual time.
 */
import t from 'tap'
import { onSite } from './site.js'

function fileOf({ tag = 'v1', config = 'one', deploy = {} } = {}) {
  const web = {
    image: `registry.test/web:${tag}`,
    configs: ['site'],
    // The port goes through the proxy, as a route does.
    ports: [{ target: 80, published: 8080, mode: 'ingress' }],
    deploy: { update_config: { monitor: '1s' }, ...deploy },
  }
  const file = { 'x-skein-mode': 'compose', services: { web }, configs: { site: { content: config } } }
  return { name: 'app', text: JSON.stringify(file) }
}

t.test('a restart or an edited config stops first, unless the file needs an overlap', (t) =>
  onSite(1, async (site) => {
    const { stacks, services } = site.admin
    const said: string[] = []
    const listening = { onProgress: (event: { type: string; text?: string }) => void said.push(event.text ?? '') }
    /** Whether two containers ran at once, and whether the command spoke of lost files or lacking capacity. */
    const outcomeOf = async (command: Promise<unknown>) => {
      let [isOver, overlaps] = [false, false]
      void command.finally(() => (isOver = true)).catch(() => undefined)
      for (; !isOver; await site.sleep(100)) overlaps ||= site.running().length > 1
      await command
      await site.until(() => site.running().length === 1)
      return { overlaps, warns: /new container|capacity/.test(said.splice(0).join()) }
    }
    const deploy = (file: Parameters<typeof fileOf>[0], o = {}) => outcomeOf(stacks.deploy(fileOf(file), { ...listening, ...o }))
    const restart = () => outcomeOf(services.restart('app_web', { wait: true, onWarning: (text) => void said.push(text) }))
    const kept = { overlaps: false, warns: false }
    await deploy({})
    t.strictSame(await restart(), kept, 'a restart')
    t.strictSame(await deploy({ config: 'two' }), kept, 'an edited config')
    t.strictSame(await deploy({ tag: 'v2' }), { overlaps: true, warns: false }, 'a new image')
    t.strictSame(await restart(), kept, 'a restart after an update')
    t.match(await deploy({ tag: 'v2' }, { recreate: true }), { overlaps: true }, '--force-recreate')
    t.strictSame(await restart(), kept, 'a restart after --force-recreate')
    for (const [config, settings] of Object.entries({
      order: { update_config: { monitor: '1s', order: 'start-first' } },
      budget: { 'x-skein-min-running': 1 },
    })) {
      t.strictSame(await deploy({ tag: 'v2', config, deploy: settings }), { overlaps: true, warns: true }, config)
      t.strictSame(await restart(), { overlaps: true, warns: true }, `a restart with the ${config}`)
    }
  }),
)
