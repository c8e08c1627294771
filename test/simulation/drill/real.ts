/**
 * Runs the drill (the chaos test of examples/shop) with real peers and Docker engines, and prints the result. The hosts live in a
 * "lab": isolated Linux namespaces on this machine. A "year" is one run's sequence of steps.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { lacksRelease, lastRelease } from '../../support/earlier-releases.js'
import { usageLines } from '../../support/exceptions.js'
import { isolate, labBlocker } from '../../support/lab.js'
import type { DrillArguments } from './arguments.js'
import type { DrillChecker } from './checkers/checker.js'
import { exceptions } from './exceptions.js'
import { imagesBlocker } from './images/index.js'
import { Year } from './play.js'
import { logDir, Site } from './site/site.js'
import { projectDir } from './site/software.js'
import { formatStep, type Step } from './steps.js'
import { BrokenPromise, Transcript } from './transcript.js'
import { drawYear } from './year.js'

/** Why this machine cannot play the drill, or undefined if it can. */
export function drillBlocker(): string | undefined {
  return labBlocker() ?? imagesBlocker()
}

/** Re-executes the calling program inside a lab. There it resolves with whether all guarantees held. */
export async function playReal(args: DrillArguments): Promise<boolean> {
  const { seed, steps, minutes, release: archive, asRoot } = args
  const engineDir = args.engine ?? join(projectDir, 'node_modules', '.cache', 'skein-engine')
  // This must precede `isolate`, because the lab has no route to Debian's mirror.
  if (args.engine === undefined)
    execFileSync(join(projectDir, 'scripts', 'unpack-engine.sh'), [engineDir], { stdio: ['ignore', 'ignore', 'inherit'] })
  const site = new Site({ lab: isolate(), engineDir, archive, asRoot })
  const transcript = new Transcript(console.log)
  const year = new Year(site, transcript, { builds: !args.isPushed && archive === undefined })
  transcript.record(steps === undefined ? `seed ${seed}, ${minutes} minutes` : `${steps.length} given steps`)
  const failure = await year.play(steps?.values() ?? playable(seed), steps ? Infinity : minutes * 60_000).then(
    () => undefined,
    (error: Error) => error,
  )
  year.checker.close()
  const { requests, failed, orders } = year.checker.counts
  const summary = `${year.played.length} steps, ${requests} requests of which ${failed} failed under the exceptions above, ${orders} orders kept`
  const result =
    failure instanceof BrokenPromise
      ? `BROKEN PROMISE, ${failure.promise}: ${failure.message}`
      : failure && `THE DRILL FAILED: ${failure.stack}`
  transcript.record([...reportOf(year.checker)].join('\n'))
  transcript.record(result ?? `all promises held: ${summary}`)
  const replay = `npm run drill -- ${flagsOf(args)}--steps '${year.played.map(formatStep).join('; ')}'`
  if (failure !== undefined) transcript.record(`replay: ${replay}`)
  transcript.end()
  const out = args.out ?? (failure && mkdtempSync(join(tmpdir(), 'skein-drill-')))
  if (out !== undefined) await keepLogs(site, transcript, out)
  return failure === undefined
}

/**
 * Reports how often each exception (a rule that tolerates a failure during a fault) was used, and the failed requests under each.
 */
function* reportOf({ journal, requests, counts }: DrillChecker): Generator<string> {
  yield* usageLines(exceptions, (each) => journal.uses.get(each) ?? 0)
  yield `\nFailed requests: ${counts.failed} of ${counts.requests}`
  for (const [name, count] of requests.failures) yield `${String(count).padStart(6)}  ${name}`
}

/** The seed's random steps, without the upgrade if the previous release is not available. */
function* playable(seed: number): Generator<Step> {
  for (const step of drawYear(seed)) if (step.action.kind !== 'upgrade' || !lacksRelease(lastRelease)) yield step
}

function flagsOf({ release, asRoot, isPushed }: DrillArguments): string {
  return `${release === undefined ? '' : `--release ${release} `}${asRoot ? '--as-root ' : ''}${isPushed ? '--pushed ' : ''}`
}

/** What each host shows of the cluster and of its containers. */
const diagnosticsScript = `for words in 'node ls' 'service ls' 'task ls' 'volume ls' 'volume transfers' 'image ls' events; do echo "$ skein $words"; skein $words --wide --timeout 5s; done
for id in $(timeout 5 docker ps -aq); do docker inspect -f '== {{.Name}} {{.State.Status}}' $id; docker logs -t --tail 60 $id; done`

async function keepLogs({ hosts }: Site, transcript: Transcript, out: string): Promise<void> {
  cpSync(logDir, out, { recursive: true })
  writeFileSync(join(out, 'story.txt'), `${transcript.lines.join('\n')}\n`)
  await Promise.all(
    hosts.map(async (host) => {
      const { stdout, stderr } = await host.run(['sh', '-c', `exec 2>&1; ${diagnosticsScript}`])
      writeFileSync(join(out, `${host.name}-state.txt`), stdout + stderr)
    }),
  )
  console.log(`the story and the logs of all hosts: ${out}`)
}
