/**
 * Simulates redeploying an app that embeds skein, for every combination of deploy pattern (such as rolling) and setup (such as
 * empty disks). Checks the outcomes, and renders them as the table in the guide.
 */
import { messageOf } from '../../../lib/base/errors.js'
import { Deploy } from './deploy.js'
import { expectedOutcome, type Outcome, type Pattern, patterns, type Setup, setups, variantOf } from './patterns.js'

export const guide = new URL('../../../../docs/guides/app-deploys.md', import.meta.url)

/** Yields one line for each run that fails. */
export function* failures(seeds: number, from = 0): Generator<string> {
  for (let seed = from; seed < from + seeds; seed++)
    for (const pattern of patterns)
      for (const setup of setups) {
        const failure = check(pattern, setup, seed)
        if (failure !== undefined)
          yield `${pattern.name} | ${setup} | seed ${seed}: ${failure} (npm run app-deploys -- --from ${seed} --seeds 1)`
      }
}

function check(pattern: Pattern, setup: Setup, seed: number): string | undefined {
  try {
    const [outcome, expected] = [new Deploy(pattern, setup, seed).play(), expectedOutcome(pattern, setup, seed)]
    // A pause or partition can turn a manager's clean stop into a kill. Safety and recovery are still asserted.
    const mayDiffer = variantOf(seed).hasFaults && setup !== 'Clients'
    return outcome === expected || mayDiffer ? undefined : `expected ${expected}, got ${outcome}`
  } catch (error) {
    return messageOf(error)
  }
}

const labels: Record<Outcome, string> = {
  ok: 'nothing lost',
  wait: 'writes stop; [restart the old instances](#restart-the-old-instances)',
  refused: 'new instances fail to start; [change the deploy](#change-the-deploy)',
  recover: 'writes stop; [recover from a survivor](#recover-from-a-survivor)',
  reset: 'all data is lost; [restore or start over](#restore-or-start-over)',
  empty: '[an empty cluster starts](#an-empty-cluster-starts)',
}

/**
 * Renders one table cell. Seed 0 stops instances cleanly, seed 1 kills them, and seed 2 leaves the bootstrap option `expect` set.
 */
function cellOf(pattern: Pattern, setup: Setup): string {
  const [clean, killed, withExpect] = [0, 1, 2].map((seed) => labels[new Deploy(pattern, setup, seed).play()])
  return [clean, killed !== clean && `**If killed:** ${killed}`, withExpect !== clean && `**With \`expect\`:** ${withExpect}`]
    .filter(Boolean)
    .join('. ')
}

/** Replaces the first table of the guide. */
export function withTable(text: string): string {
  const head = ['Pattern', ...setups.slice(0, -1), '[Three separate managers, the app as a client](#disposable-app-instances)']
  const rows = [
    head,
    head.map(() => '---'),
    ...patterns.map((each) => [each.name, ...setups.map((setup) => cellOf(each, setup))]),
  ]
  return text.replace(/^(\|.*\n)+/m, rows.map((row) => `| ${row.join(' | ')} |\n`).join(''))
}
