import { basename, dirname, join, resolve } from 'node:path'
import { isError, SkeinError } from '../base/errors.js'
import { visible } from '../base/visible.js'
import { refuseUnknown } from '../model/options.js'
import { checkPayload, type PayloadKind, payloadBytesMax } from '../model/payload.js'
import { askModel } from './check-spec.js'
import { type Content, Contents, type ReadFile, whyUnreadable } from './contents.js'
import { decodeText } from './decode-text.js'
import { envFileBytesMax } from './env-file.js'
import type { Environment } from './interpolate.js'
import type { LineBook } from './line-book.js'
import type { Stack, StackConfig, StackOutline } from './loaded-stack.js'
import type { Note } from './note.js'
import type { Findings } from './notes.js'
import type { DesiredPayload } from './payloads.js'
import { printStack } from './print-stack.js'
import { readAtMost, readStreamAtMost } from './read-at-most.js'
import { textOf } from './services.js'
import type { SourceMap } from './source-tree.js'
import { type ParsedStack, readStack } from './stack.js'
import type { StackText } from './stack-source.js'
import { Variables } from './variables.js'

export interface LoadStackOptions {
  /** The stack's name: services become `STACK_name`. Letters, digits, `-` and `_`, at most 63. Default: as in Compose. */
  readonly stack?: string | undefined
  /** Variables for `${NAME}`; they win over the `.env` in the stack's directory. Default none. */
  readonly env?: Environment
  /** The absolute base for relative file names, and for paths in a stack read from a pipe. Default: `process.cwd()`. */
  readonly cwd?: string
  /** How files are read; default: from the disk, a pipe until it ends. The name `-` is standard input. */
  readonly read?: ReadFile
}

const stackNameForm = /^[A-Za-z0-9][-_A-Za-z0-9]{0,62}$/
const sizeBytesMax = 1_048_576
const problemsShownMax = 200
const standardInput = '-'
/** Paths of pipes and devices, as `/dev/stdin` and those of `<(…)`. */
const deviceForm = /^\/(?:dev|proc)\//

/** Many definitions can name one file, and each is read and sent to the managers. */
const payloadsBytesMax = 64 * 2 ** 20

/**
 * Reads a stack file, or several as one: a later file adds to the ones before, and wins. Also reads what they refer to: `.env`, env files,
 * files that services extend, and the files of secrets and configs. Relative paths start at the directory of the first file.
 * @throws {SkeinError} ERR_SKEIN_INVALID_STACK with every problem of the files in one message: file, line, key path, remedy;
 *   ERR_SKEIN_INVALID_OPTION for the stack's name, and without a file
 * @see Compose specification; Docker's `stack deploy` for merging, names and labels
 */
export async function loadStack(file: string | readonly string[], options: LoadStackOptions): Promise<Stack> {
  refuseUnknown('loadStack', options, ['stack', 'env', 'cwd', 'read'])
  const { read = readFileOrStdin } = options
  const parsed = await parseFiles(file, options)
  const payloads = { secrets: [] as StackConfig[], configs: [] as StackConfig[] }
  let totalBytes = 0
  for (const kind of ['secret', 'config'] as const)
    for (const desired of parsed[`${kind}s`]) {
      if (totalBytes > payloadsBytesMax) break
      const payload = await readPayload(kind, desired, parsed.findings, read)
      payloads[`${kind}s`].push(payload)
      totalBytes += payload.data.length
      const why = `the secrets and configs hold more than ${payloadsBytesMax / 2 ** 20} MiB in all; split the stack`
      if (totalBytes > payloadsBytesMax) parsed.findings.problems.push({ path: desired.at.path, line: desired.at.line, why })
    }
  return { ...accepted(parsed), ...payloads }
}

/** Like `loadStack`, but does not read the files of secrets and configs. `text` is the merged stack file. */
export async function outlineStack(
  file: string | readonly string[],
  options: LoadStackOptions,
): Promise<StackOutline & { readonly text: string }> {
  const parsed = await parseFiles(file, options)
  return { ...accepted(parsed), text: printStack(parsed.source as SourceMap, parsed.lines) }
}

interface ParsedFiles extends ParsedStack {
  /** As the caller named them. */
  readonly files: readonly string[]
  readonly file: Stack['file']
}

async function parseFiles(
  file: string | readonly string[],
  { stack, env = {}, read = readFileOrStdin, cwd = process.cwd() }: LoadStackOptions,
): Promise<ParsedFiles> {
  if (stack !== undefined && !stackNameForm.test(stack)) {
    const rule = 'letters, digits, - and _, at most 63, the first a letter or digit'
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `stack: expected ${rule}, got "${stack}"`, { option: 'stack', got: stack })
  }
  const files = typeof file === 'string' ? [file] : file
  const [first] = files
  if (first === undefined) throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'file: expected a stack file', { option: 'file' })
  const isPipe = first === standardInput || deviceForm.test(resolve(cwd, first))
  const dir = isPipe ? cwd : dirname(resolve(cwd, first))
  const texts: StackText[] = []
  for (const each of files) texts.push({ file: each, text: await readText(each, cwd, read) })
  return {
    ...(await readWhole(texts, { stack, dir, env, read })),
    files,
    file: first === standardInput ? first : resolve(cwd, first),
  }
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_STACK */
function accepted({
  name,
  file,
  files,
  services,
  builds,
  secrets,
  configs,
  networks,
  leftOut,
  findings,
  lines,
}: ParsedFiles): StackOutline {
  if (findings.problems.length > 0) throw refusal(files, findings.problems, lines)
  const placed = (note: Note): Note => {
    const { file: where, line } = lines.placeOf(note.line)
    return where === files[0] ? note : { ...note, line, file: where }
  }
  const [notHonoured, warnings] = [findings.notHonoured.map(placed), findings.warnings.map(placed)]
  const heads = (payloads: readonly DesiredPayload[]) => payloads.map(({ name, labels }) => ({ name, labels }))
  return {
    name,
    file,
    services,
    builds,
    secrets: heads(secrets),
    configs: heads(configs),
    networks,
    leftOut,
    notHonoured,
    warnings,
  }
}

const readFileOrStdin: ReadFile = (file, bytesMax) =>
  file === standardInput ? readStreamAtMost(process.stdin, bytesMax) : readAtMost(file, bytesMax)

/** Reads the stack repeatedly, loading the missing files after each pass, until none is missing. */
async function readWhole(
  texts: readonly StackText[],
  { stack, dir, env, read }: Required<Omit<LoadStackOptions, 'cwd'>> & { readonly dir: string },
): Promise<ParsedStack> {
  const known = new Map<string, Content>()
  let shell = env
  for (;;) {
    const contents = new Contents(known)
    const variables = new Variables(shell, { path: join(dir, '.env'), contents })
    const parsed = readStack(texts, { stack, dir, home: env.HOME, variables, contents })
    if (contents.wanted.size === 0) {
      if (!variables.missed.has('COMPOSE_PROJECT_NAME')) return parsed
      // Compose provides this variable. Its value may come from the file, so it takes another pass.
      shell = { ...env, COMPOSE_PROJECT_NAME: parsed.name }
    }
    for (const path of contents.wanted) known.set(path, await readContent(path, read))
  }
}

async function readContent(path: string, read: ReadFile): Promise<Content> {
  try {
    const bytes = await read(path, envFileBytesMax + 1)
    if (bytes.length <= envFileBytesMax) return decodeText(bytes)
    return { why: `is larger than ${envFileBytesMax} bytes`, isAbsent: false }
  } catch (error) {
    // A directory counts as absent, because `.env` is often a Python virtual environment.
    const isAbsent = ['ENOENT', 'ENOTDIR', 'EISDIR'].includes(String(codeOf(error)))
    return { why: `cannot be read (${whyUnreadable(error)})`, isAbsent }
  }
}

async function readPayload(
  kind: PayloadKind,
  { name, labels, from, at }: DesiredPayload,
  findings: Findings,
  read: ReadFile,
): Promise<StackConfig> {
  const data =
    from.type === 'text'
      ? Buffer.from(from.text)
      : await readPayloadFile(from.path, payloadBytesMax[kind], { at, findings, read })
  if (data === undefined) return { name, labels, data: new Uint8Array() }
  askModel(at, () => checkPayload(kind, data), findings)
  return { name, labels, data }
}

/** Undefined when the file cannot be used; the findings then say why. */
async function readPayloadFile(
  path: string,
  bytesMax: number,
  { at, findings, read }: { readonly at: DesiredPayload['at']; readonly findings: Findings; readonly read: ReadFile },
): Promise<Uint8Array | undefined> {
  try {
    const data = await read(path, bytesMax + 1)
    if (data.length <= bytesMax) return data
    findings.problems.push({ ...at, why: `${path} is larger than ${bytesMax} bytes` })
  } catch (error) {
    findings.problems.push({ ...at, why: `${path} cannot be read (${whyUnreadable(error)})` })
  }
  return undefined
}

async function readText(file: string, cwd: string, read: ReadFile): Promise<string> {
  const refuse = (why: string, cause?: unknown): SkeinError =>
    new SkeinError('ERR_SKEIN_INVALID_STACK', `${shown(file)}: ${why}; nothing was created`, { file }, { cause })
  let bytes: Uint8Array
  try {
    bytes = await read(file === standardInput ? file : resolve(cwd, file), sizeBytesMax + 1)
  } catch (error) {
    throw refuse(`cannot be read (${whyUnreadable(error)})`, error)
  }
  if (bytes.length > sizeBytesMax) throw refuse(`larger than ${sizeBytesMax} bytes`)
  const text = textOf(decodeText(bytes))
  if (typeof text === 'string') return text
  throw refuse(text.why)
}

function refusal(files: readonly string[], problems: readonly Note[], lines: LineBook): SkeinError<'ERR_SKEIN_INVALID_STACK'> {
  const sorted = [...problems].sort((a, b) => a.line - b.line).map((note) => ({ ...note, ...lines.placeOf(note.line) }))
  const words = sorted
    .slice(0, problemsShownMax)
    .map(({ file, path, line, why }) => visible(`  ${basename(shown(file))}:${line}  ${path === '' ? '' : `${path}: `}${why}`))
  if (sorted.length > words.length) words.push(`  and ${sorted.length - words.length} more`)
  const count = sorted.length === 1 ? '1 problem' : `${sorted.length} problems`
  const { file, path, line } = sorted[0] as Note & { readonly file: string }
  const detail = path === '' ? { file, line } : { file, path, line }
  const message = `${files.map(shown).join(', ')}: ${count}, nothing was created\n${words.join('\n')}`
  return new SkeinError('ERR_SKEIN_INVALID_STACK', message, detail)
}

function shown(file: string): string {
  return file === standardInput ? 'standard input' : file
}

function codeOf(error: unknown): unknown {
  return isError(error) && 'code' in error ? error.code : undefined
}
