/**
 * A step of the drill (the chaos test of examples/shop): updates the app with the real Docker CLI through `skein docker-socket`,
 * as a script written for Swarm would. `desk` is the host on which commands run.
 */
import { failureCode } from '../checkers/commands.js'
import { runningOn } from '../checkers/containers.js'
import type { Output } from '../site/boot.js'
import { BrokenPromise } from '../transcript.js'
import type { Operator } from './operator.js'

/** The Docker CLI would wait for ever, so it gets the same 150 s timeout as the operator's other waits. */
const script = `
skein docker-socket /run/skein.sock >/dev/null & server=$!
while [ ! -S /run/skein.sock ]; do kill -0 $server || exit 1; sleep 0.1; done
timeout 150 docker --host unix:///run/skein.sock "$@"; code=$?
kill $server; wait $server || code=1
exit $code`

async function docker({ desk, transcript }: Operator, ...args: readonly string[]): Promise<Output> {
  transcript.record(`  ${desk.name}$ docker ${args.join(' ')}`)
  const output = await desk.run(['sh', '-c', script, 'sh', ...args])
  transcript.record(`    exit ${output.code}${output.code === 0 ? '' : `\n${output.stderr.trim()}`}`)
  return output
}

/**
 * Sets a label with `docker service update`, and checks `docker ps`. The update returns while old containers still drain, so
 * `skein rollout status` waits for the rest.
 */
export async function relabelWithDocker(operator: Operator, label: string): Promise<Output> {
  const { app } = operator.shop.names
  const { journal } = operator.checker
  const startMs = journal.nowMs
  const pair = `shop.label=${label}`
  const updated = await docker(
    operator,
    'service',
    'update',
    '--quiet',
    '--label-add',
    pair,
    '--container-label-add',
    pair,
    `shop_${app}`,
  )
  // A failed update fails the drill, unless one of its rules tolerates that.
  operator.checkExit({ line: 'service update', startMs }, updated.code === 0 ? undefined : failureCode())
  if (updated.code !== 0) return updated
  const ended = await operator.skein(['rollout', 'status', '--wait', `shop_${app}`])
  if (ended.code !== 0) return ended
  const listed = await docker(operator, 'ps', '--quiet', '--filter', `label=${pair}`)
  const [displayed, running] = [listed.stdout.split('\n').filter(Boolean), await runningOn(operator.site.hosts)]
  const { length } = running.filter(({ labels }) => labels['shop.label'] === label)
  // `docker ps` must agree with the engines, unless a fault on one of the app's hosts excuses the difference.
  if (displayed.length !== length && !journal.excuse('wrong containers', { hosts: journal.hostsOf('app'), startMs }))
    throw new BrokenPromise('truth', `docker ps lists ${displayed.length} new containers, and ${length} run`)
  return ended
}
