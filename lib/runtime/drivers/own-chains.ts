/**
 * Reads and hooks skein's own iptables chains. A hook is a rule that jumps to such a chain from a chain that other programs use
 * too. `saved` is always in the format of iptables-save. Pure, apart from the `run` that the caller passes.
 *
 * One native nftables rule, as some VPNs write, keeps iptables-save from printing its table: it either fails, or succeeds and
 * omits the table. iptables can still list the other chains one by one, and change all of them.
 */

export interface OwnChain {
  readonly table: 'raw' | 'mangle' | 'nat' | 'filter'
  readonly name: string
  /** Each is a chain with the rule's matches, such as `INPUT -i eth0`. */
  readonly hooks: readonly string[]
}

/** Resolves with a program's output, or with its exit code if that is one of `tolerated`. */
export type RunTool = (program: string, args: readonly string[], tolerated: readonly number[]) => Promise<string | number>

/** The exit codes of iptables for a missing rule or chain, a missing target, and a rule that it cannot parse. */
const [absent, noTarget, unparsable] = [1, 2, 3]
const refusals = [absent, noTarget, unparsable]

/** The host's rules. Of a table that cannot be printed, the result has only these chains and their hooks. */
export async function readSaved(run: RunTool, chains: readonly OwnChain[]): Promise<string> {
  const save = async (...args: string[]): Promise<string | undefined> => {
    const text = await run('iptables-save', args, refusals)
    return typeof text === 'string' && !/^# Table .(?:raw|mangle|nat|filter). is incompatible/m.test(text) ? text : undefined
  }
  let saved = await save()
  if (saved !== undefined) return saved
  saved = ''
  for (const table of new Set(chains.map((chain) => chain.table))) {
    const whole = await save('-t', table)
    saved += whole ?? `# unreadable ${table}\n`
    for (const chain of chains) if (whole === undefined && chain.table === table) saved += await readChain(run, chain, chains)
  }
  return saved
}

async function readChain(run: RunTool, { table, name, hooks }: OwnChain, all: readonly OwnChain[]): Promise<string> {
  const iptables = (...args: string[]) => run('iptables', ['-w', '-t', table, ...args], refusals)
  const listed = await iptables('-S', name)
  if (typeof listed !== 'string') return ''
  const [found, unknown]: [string[], string[]] = [[], []]
  for (const hook of hooks) {
    const result = await iptables('-C', ...hook.split(' '), '-j', name)
    if (result !== absent) (typeof result === 'string' ? found : unknown).push(hook)
  }
  // iptables can neither find nor delete a hook behind a rule that it cannot parse. But the kernel counts the jumps to a chain.
  const jumps = hooks.length === 0 ? 0 : Number(/\((\d+) references/.exec(String(await iptables('-nL', name)))?.[1] ?? 0)
  const hidden = unknown.slice(0, Math.max(0, jumps - found.length))
  // Releases before 0.10.0 added hooks again and again. It is not known which, so none can be deleted for certain.
  if (jumps > found.length + hidden.length) hidden.push(...found.splice(0))
  const lines = [...found.map((hook) => `-A ${hook} -j ${name}`), ...hidden.map((hook) => hiddenLine(hook, name))]
  // A hook of another chain is read with that chain. Listed here too, it would be deleted twice, which fails.
  const ofOthers = all.flatMap((other) => other.hooks.flatMap((hook) => savedHooks(hook, other.name, listed)))
  const rules = listed.split('\n').filter((line) => line !== '' && !ofOthers.includes(line))
  return [...rules, ...lines, ''].join('\n').replace(/^-N (\S+)/, ':$1 - [0:0]')
}

function hiddenLine(hook: string, name: string): string {
  return `# hidden ${hook.split(' ')[0]} -j ${name}`
}

export function unreadableTables(saved: string): readonly string[] {
  return saved.match(/(?<=^# unreadable )\w+/gm) ?? []
}

export function isHooked({ name, hooks }: OwnChain, saved: string): boolean {
  return hooks.every((hook) => savedHooks(hook, name, saved).length > 0 || isHidden(hook, name, saved))
}

/** The lines for iptables-restore that move the chain's hooks to the top. A hidden hook stays where it is. */
export function hookLines(chain: OwnChain, saved: string): readonly string[] {
  const movable = chain.hooks.filter((hook) => !isHidden(hook, chain.name, saved))
  return [...unhookLines(chain, saved), ...movable.map((hook) => `-I ${hook} -j ${chain.name}`)]
}

/** The lines that empty, unhook and delete the chain. An empty chain stays for a hidden hook. */
export function removeLines(chain: OwnChain, saved: string): readonly string[] {
  const isNeeded = chain.hooks.some((hook) => isHidden(hook, chain.name, saved))
  return [`:${chain.name} - [0:0]`, ...unhookLines(chain, saved), ...(isNeeded ? [] : [`-X ${chain.name}`])]
}

function unhookLines({ name, hooks }: OwnChain, saved: string): readonly string[] {
  return hooks.flatMap((hook) => savedHooks(hook, name, saved)).map((line) => line.replace('-A', '-D'))
}

function savedHooks(hook: string, name: string, saved: string): readonly string[] {
  const [start, end] = [`-A ${hook.split(' ')[0]} `, ` -j ${name}`]
  return saved.split('\n').filter((line) => line.startsWith(start) && line.endsWith(end))
}

function isHidden(hook: string, name: string, saved: string): boolean {
  return saved.includes(`${hiddenLine(hook, name)}\n`)
}
