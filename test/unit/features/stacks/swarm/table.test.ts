/**
 * test/system/features/stacks/swarm.release.test.ts deploys cases, which are fragments of a stack file, on both Docker Swarm and skein, and compares the
 * results. These tests need no engine. They check that the cases use every key that Swarm supports, and that the migration guide
 * contains `tableText()`, the Markdown table of accepted differences.
 */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { labelReplacements } from '../../../../../lib/features/stacks/swarm/rules.js'
import { containerCases } from './container-cases.js'
import { lifecycleCases } from './lifecycle-cases.js'
import { networkCases } from './network-cases.js'
import { tableText } from './table.js'

const updateConfigKeys = 'parallelism delay order monitor max_failure_ratio failure_action'
const fileReferenceKeys = 'source target uid gid mode'

/** What `docker stack deploy` honours of format 3.9, on Linux and without plugins. skein refuses `template_driver`. */
const honoured = {
  services: `cap_add cap_drop command dns dns_search entrypoint env_file environment extra_hosts hostname image init labels networks
    read_only restart stdin_open stop_grace_period stop_signal sysctls tty ulimits user working_dir logging.driver logging.options`,
  'services.configs': fileReferenceKeys,
  'services.secrets': fileReferenceKeys,
  'services.healthcheck': 'test interval timeout retries start_period disable',
  'services.ports': 'target published protocol mode',
  'services.volumes': 'type source target read_only bind.propagation volume.nocopy tmpfs.size',
  'services.deploy': 'mode replicas labels endpoint_mode',
  'services.deploy.placement': 'constraints preferences max_replicas_per_node',
  'services.deploy.resources.limits': 'cpus memory pids',
  'services.deploy.resources.reservations': 'cpus memory generic_resources',
  'services.deploy.restart_policy': 'condition delay max_attempts window',
  'services.deploy.update_config': updateConfigKeys,
  'services.deploy.rollback_config': updateConfigKeys,
  networks: 'name external driver driver_opts ipam.config.subnet internal attachable labels',
  volumes: 'name external driver driver_opts labels',
  secrets: 'name external file labels',
  configs: 'name external file labels',
}

function pathsIn(value: unknown, path: string): readonly string[] {
  if (Array.isArray(value)) return value.flatMap((item) => pathsIn(item, path))
  const entries = typeof value === 'object' && value !== null ? Object.entries(value) : []
  return [path, ...entries.flatMap(([key, child]) => pathsIn(child, `${path}.${key}`))]
}

t.test('each key that Swarm honours has a case', async (t) => {
  const used = Object.values({ ...containerCases, ...networkCases, ...lifecycleCases })
    .flatMap((each) => Object.entries(each.file(1)))
    .flatMap(([section, definitions]) => pathsIn(Object.values(definitions), section))
  const keys = Object.entries(honoured).flatMap(([parent, names]) => names.split(/\s+/).map((name) => `${parent}.${name}`))
  t.same(
    keys.filter((key) => !used.includes(key)),
    [],
  )
})

t.test("the migration guide has the table of differences, and the replacements for Swarm's labels", async (t) => {
  const guide = readFileSync(new URL('../../../../../../docs/guides/from-swarm.md', import.meta.url), 'utf8')
  t.equal(/^\| In Swarm .*?(?=\n\n)/ms.exec(guide)?.[0], tableText())
  for (const [theirs, ours] of Object.entries(labelReplacements))
    t.ok(guide.includes(`\`com.docker.swarm.${theirs}\` | \`${ours}\``), ours)
})
