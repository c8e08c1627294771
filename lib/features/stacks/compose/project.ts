/**
 * The entry point of the Compose file loader. The same files can mean one thing to `docker compose` and another to
 * `docker stack deploy` (Swarm), and which applies may depend on how the stack was deployed before. So it parses them in both
 * dialects, or "readings", chooses one, and warns of the differences. No file is read twice.
 */

import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { resolve } from '../../../base/paths.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { StackOutline } from '../../../model/stacks/loaded-stack.js'
import type { Note } from '../../../model/stacks/note.js'
import { type StackMode, stackModes } from '../../../model/stacks/stack-mode.js'
import { chooseReading, type DialectChoice, type DialectOptions } from './choose-dialect.js'
import { type DialectDifference, differencesOf, differenceWarnings, evidenceIn } from './compare-dialects.js'
import type { FindDeployed } from './deployed.js'
import {
  checkStackName,
  destinationOf,
  outlineOrThrow,
  type ParsedFiles,
  parseFiles,
  readContent,
  readPayloads,
  type StackInputs,
  type StackPayloads,
} from './load-from.js'
import { earlySettingsOf } from './settings.js'
import type { FileContent } from './source/referenced-files.js'
import { asStackName } from './source/stages.js'

/**
 * The result of parsing the files in one dialect. It has either an `error` or an `outline`, which is the stack without the data
 * of its secrets and configs.
 */
interface Attempt {
  readonly parsed?: ParsedFiles
  readonly payloads?: StackPayloads
  readonly outline?: StackOutline
  readonly error?: SkeinError
}

export interface ChosenStack extends DialectChoice {
  readonly parsed: ParsedFiles
  /** With the chosen mode, and the warnings about the other reading. */
  readonly outline: StackOutline
  /** The data of secrets and configs. Undefined unless the project was asked to read them. */
  readonly payloads: StackPayloads | undefined
  /** The choice may still change: the cluster was not asked, or its response may have lacked the specs of removed services. */
  readonly isTentative: boolean
  /** The deployed stack has Compose's reading already. */
  readonly isRemembered: boolean
  /** The other reading gives a different stack, or fails. */
  readonly isDisputed: boolean
}

/** What a caller needs: only which services there are, their whole specs, or also the data of secrets and configs. */
type Needs = 'services' | 'specs' | 'payloads'

export class ComposeProject {
  readonly inputs: StackInputs
  /** The absolute paths of the files that have been read. */
  readonly filesRead = new Set<string>()
  readonly #needs: Needs
  readonly #known = new Map<string, FileContent>()
  readonly #attempts = new Map<string, Promise<Attempt>>()
  readonly #differences = new Map<string, readonly DialectDifference[]>()

  constructor(inputs: StackInputs, needs: Needs) {
    const { read, nodes, services, destination = destinationOf(nodes, services) } = inputs
    this.inputs = {
      ...inputs,
      read: memoised(async (file: string, bytesMax: number) => {
        const bytes = await read(file, bytesMax)
        this.filesRead.add(resolve(inputs.cwd, file))
        return bytes
      }),
      nodes: nodes && memoised(nodes),
      destination: destination && memoised(destination),
    }
    this.#needs = needs
  }

  /**
   * @param find Without it, the stack counts as new.
   * @throws {SkeinError} ERR_SKEIN_INVALID_STACK, ERR_SKEIN_INVALID_OPTION
   */
  async choose(dialectOptions: DialectOptions, find?: FindDeployed): Promise<ChosenStack> {
    const attempts = [await this.#attempt('swarm'), await this.#attempt('compose')] as const
    // A mistake in the files is reported without a wait for the cluster.
    const { files, found, ...first } = await this.#choice(
      dialectOptions,
      attempts.some(({ outline }) => outline) ? find : undefined,
    )
    // If the name cannot be read, `first.name` is a placeholder. Parsing with it would hide that error, and deploy another stack.
    const name = attempts.some(namedOf) ? first.name : undefined
    const [swarm, compose] = [await this.#attempt('swarm', name), await this.#attempt('compose', name)]
    const differences = this.#compare(swarm, compose)
    const isGuessed = dialectOptions.isCompose && dialectOptions.reading === undefined && first.reading === 'swarm'
    const reading = isGuessed ? readingOfRunning(first.name, found?.specs ?? [], differences) : first.reading
    const { parsed, outline, payloads, error } = { swarm, compose }[reading]
    if (parsed === undefined || outline === undefined) throw reading === 'swarm' && compose.outline ? withAdvice(error) : error
    const isRenamed = first.name !== files.compose.name
    // Warn if Swarm's reading is used, or was until now. Only a stack deployed with Compose's reading records a `project`.
    const shouldWarnOfDifferences = reading === 'swarm' || (found !== undefined && found.project === undefined)
    const notes = [
      ...(shouldWarnOfDifferences && swarm.parsed && compose.parsed
        ? differenceWarnings(differences, { swarm: swarm.parsed, compose: compose.parsed, shown: parsed })
        : []),
      ...(reading === 'swarm' && compose.error ? [noteOf(`Compose's reading fails: ${firstProblemOf(compose.error)}`)] : []),
    ]
    const warnings = [
      ...outline.warnings,
      ...(shouldWarnOfDifferences && isRenamed
        ? [noteOf(`Compose calls this project ${files.compose.name}; the stack is ${first.name}`)]
        : []),
      ...notes,
      ...(notes.length > 0 ? [noteOf(outcomeMessage(first.name, reading))] : []),
    ]
    const { mode: _, ...rest } = outline
    const isDisputed = differences.length > 0 || files.swarm.name !== files.compose.name || !swarm.outline || !compose.outline
    return {
      ...first,
      reading,
      parsed,
      payloads,
      isDisputed,
      isRemembered: found?.project !== undefined,
      isTentative: find === undefined || (isDisputed && found?.specs.length === 0),
      outline: { ...rest, ...(first.mode && { mode: first.mode }), warnings },
    }
  }

  /**
   * The stack's name. It needs no valid services, and asks the cluster only if the two readings disagree.
   * @throws {SkeinError} ERR_SKEIN_INVALID_STACK, ERR_SKEIN_INVALID_OPTION
   */
  async name(dialectOptions: DialectOptions, find: FindDeployed): Promise<string> {
    const { stack, read } = this.inputs
    checkStackName(stack)
    if (stack !== undefined) return stack
    const set = this.inputs.env.COMPOSE_PROJECT_NAME
    if (set) return asStackName(set) || 'stack'
    const [swarm, compose] = [await this.#attempt('swarm'), await this.#attempt('compose')].map(namedOf)
    if (compose !== undefined && (swarm ?? compose).name === compose.name) return compose.name
    if (compose !== undefined) return (await this.#choice(dialectOptions, find)).name
    const { setting } = await earlySettingsOf(this.inputs, 'compose', (path) => readContent(path, read))
    const name = asStackName((await setting('COMPOSE_PROJECT_NAME')) ?? '')
    if (name === '') throw (await this.#attempt('compose')).error
    return name
  }

  async #choice(dialectOptions: DialectOptions, find: FindDeployed | undefined) {
    const [swarm, compose] = [await this.#attempt('swarm'), await this.#attempt('compose')].map(namedOf)
    const unread = { name: this.inputs.stack ?? 'stack' }
    const files = { swarm: swarm ?? compose ?? unread, compose: compose ?? swarm ?? unread }
    const named = new Set([swarm, compose].flatMap((each) => each?.services.map(({ name }) => name) ?? []))
    const deployed = new Map<string, NonNullable<Awaited<ReturnType<FindDeployed>>>>()
    for (const name of new Set([files.swarm.name, files.compose.name])) {
      const found = await find?.(name, named)
      if (found !== undefined) deployed.set(name, found)
    }
    const choice = chooseReading(files, deployed, checked(dialectOptions))
    return { ...choice, files, found: deployed.get(choice.name) }
  }

  /** @param name Replaces the name that the dialect would give. */
  async #attempt(dialect: StackMode, name?: string): Promise<Attempt> {
    if (name !== undefined) {
      const usual = await this.#attempt(dialect)
      if (usual.parsed?.source === undefined || usual.parsed.name === name) return usual
    }
    const key = `${dialect} ${name ?? ''}`
    const attempt = this.#attempts.get(key) ?? this.#read(dialect, name ?? this.inputs.stack)
    this.#attempts.set(key, attempt)
    return await attempt
  }

  async #read(dialect: StackMode, stack: string | undefined): Promise<Attempt> {
    let parsed: ParsedFiles | undefined
    try {
      parsed = await parseFiles({ ...this.inputs, stack }, dialect, this.#known)
      if (this.#needs === 'services') parsed = withoutEnvFileProblems(parsed)
      const payloads = this.#needs === 'payloads' && { payloads: await readPayloads(parsed, this.inputs.read) }
      return { parsed, ...payloads, outline: outlineOrThrow(parsed) }
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_INVALID_STACK') && !isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION')) throw error
      return { ...(parsed && { parsed }), error }
    }
  }

  /** Compares once, because a caller may change the specs that it was given. */
  #compare(swarm: Attempt, compose: Attempt): readonly DialectDifference[] {
    if (!(swarm.outline && swarm.parsed && compose.outline && compose.parsed)) return []
    const differences = this.#differences.get(swarm.parsed.name) ?? differencesOf(swarm.parsed, compose.parsed)
    this.#differences.set(swarm.parsed.name, differences)
    return differences
  }
}

function checked(dialectOptions: DialectOptions): DialectOptions {
  for (const option of ['mode', 'reading'] as const) {
    const got = dialectOptions[option]
    if (got !== undefined && !stackModes.includes(got))
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option}: expected compose or swarm`, { option, got })
  }
  return dialectOptions
}

function withoutEnvFileProblems(parsed: ParsedFiles): ParsedFiles {
  const problems = parsed.diagnostics.problems.filter(({ path }) => !/\.env_file(?:\[\d+\])?$/.test(path))
  return { ...parsed, diagnostics: { ...parsed.diagnostics, problems } }
}

/** The parsed files, if they give the stack a name. */
function namedOf({ parsed }: Attempt): ParsedFiles | undefined {
  return parsed?.source === undefined || parsed.diagnostics.problems.some(({ path }) => path === 'name') ? undefined : parsed
}

/**
 * Infers the reading from the running services, because `skein compose` cannot know the flags of earlier deploys. If those flags
 * made up for the differences, as `-c` does for COMPOSE_FILE in `.env`, then Swarm's reading is the one that would change the
 * stack.
 */
function readingOfRunning(stack: string, running: readonly ServiceSpec[], differences: readonly DialectDifference[]): StackMode {
  const evidence = evidenceIn(running, differences)
  if (evidence !== 'partly-compose') return evidence
  const message = `${stack} was deployed with other files or variables; check \`skein compose config\`, and add --reading compose once; nothing was changed`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'reading' })
}

function outcomeMessage(stack: string, reading: StackMode): string {
  return reading === 'compose'
    ? `from this deploy on, the files of ${stack} are read as Compose reads them`
    : `Compose reads the files of ${stack} differently, and skein keeps their meaning; to follow Compose, deploy once with --reading compose`
}

function noteOf(why: string): Note {
  return { path: '', line: 1, why }
}

function firstProblemOf(error: SkeinError): string {
  if (!isSkeinError(error, 'ERR_SKEIN_INVALID_STACK')) return error.message
  const { file, problems: [first] = [] } = error.detail
  return first === undefined ? `${file} cannot be read` : `${first.path}: ${first.why}`
}

function withAdvice(error: SkeinError | undefined): SkeinError | undefined {
  const advice = 'Compose accepts these files; to read them as it does, add --reading compose'
  return error && new SkeinError(error.code, `${error.message}\n${advice}`, error.detail, { cause: error.cause })
}

/** A pipe can be read only once, and both readings must see the same files and the same cluster. */
function memoised<Args extends readonly (string | number)[], Result>(
  load: (...args: Args) => Promise<Result>,
): (...args: Args) => Promise<Result> {
  const results = new Map<string, Promise<Result>>()
  return (...args) => {
    const result = results.get(args.join()) ?? load(...args)
    results.set(args.join(), result)
    return result
  }
}
