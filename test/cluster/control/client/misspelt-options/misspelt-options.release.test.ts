/**
 * Misspells each option of each public function. The declarations supply the functions and their options, so a new one is covered
 * without a change here. The call must fail or warn, with a message that names the typo and the option that was meant.
 *
 * SKEIN_OPTIONS_PACKAGE names the directory of another release, unpacked and with its dependencies, to judge that instead.
 */
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { messageOf } from '../../../../../lib/base/errors.js'
import { silentLogger } from '../../../../../lib/base/logger.js'
import { holders, type Subject, startSubjects } from './subjects.js'

interface Taker {
  readonly name: string
  readonly position: number
  readonly isList: boolean
  readonly options: readonly string[]
  readonly nested: Readonly<Record<string, readonly string[]>>
}

/** Parameters that hold no options. Each is a function's name and the parameter's position, and then a member of it. */
const exemptions: Readonly<Record<string, readonly string[]>> = {
  'a record that skein has returned, and takes back': [
    ...['wait', 'run', 'addresses'].map((method) => `Services.${method} 0`),
    ...['deploy', 'plan', 'pull', 'build', 'run'].map((method) => `Stacks.${method} 0 loaded`),
    ...['addServers', 'listServers', 'removeServers', 'upgradeServers'].map((name) => `${name} 0 context`),
    'deployPlan 1',
    'Credentials.replace 0',
  ],
  'an implementation of an interface, which may have members of its own': [
    'Replication.replicate 1',
    'Raft.open 0 files',
    'RaftRunner.open 0 files',
    'RaftRunner.open 0 stateMachine',
    'RaftDisk.open 0 files',
    'new DriverRegistry 0',
    'testDriver 1 commands',
  ],
  'a spec, or a part of one, that is passed on unchanged, and checked by the call that writes it': [
    'Services.sendFiles 0',
    'Images.pin 0',
    'testDriver 1 mount',
  ],
  'skein calls it, and the user implements it': [
    'EngineStore.connect 0',
    'RuntimeDriver.attach 0',
    'RuntimeDriver.prepare 0',
    'RuntimeDriver.recover 0',
    'Unit.logs 0',
    'Unit.exec 1',
  ],
  'checked when the backup is opened, which needs a restored cluster': ['Rebuilds.restoreVolumes 0 s3'],
  'needs a running job, and shares its check with the writes of Queue.add': ['Job.commit 1'],
  "a record of a history, of a driver's container, or of another library": [
    'checkHistory 0',
    'ContainerNames.setContainer 1',
    'KeyvStore.setMany 0',
  ],
  "a message or a record of Raft's protocol": [
    'RaftDisk.append 0',
    'Raft.send 2',
    'makeMessage 4',
    'encodeConfChange 0',
    'RawNode.proposeConfChange 0',
    'RawNode.applyConfChange 0',
    'RaftRunner.changeConf 0',
  ],
}
const exempt = Object.values(exemptions).flat()
/** Options that the type has and this call does not, so no message suggests them. A stack's source has either a file or a text. */
const unsuggested = /^(Stacks\.\w+ (file|cwd|loaded)|Tasks\.exec (isProbe|backupKey|onDelay))$/

t.setTimeout(600_000)
const load = (name: string) => import(new URL(`../../../../../../scripts/${name}.mjs`, import.meta.url).href)
const [{ optionTakers }, { openProgram }] = await Promise.all([load('api/option-takers'), load('reference/program')])
const takers: readonly Taker[] = optionTakers(openProgram())

let typos = 0
const warnings: string[] = []
t.capture(process, 'emitWarning', (warning: unknown) => void warnings.push(String(warning)))
const logger = { ...silentLogger, warn: (_fields: object, message: string) => void warnings.push(message) }
const root = process.env.SKEIN_OPTIONS_PACKAGE ?? fileURLToPath(new URL('../../../../../../', import.meta.url))
const subjectOf = await startSubjects(t, root, logger)

/** Makes the call, and returns its warnings and its error. Only a call that ignores the typo may wait without end. */
async function messagesOf(name: string, { owner, key }: Subject, args: unknown[]): Promise<readonly string[]> {
  warnings.length = 0
  const call = async (): Promise<void> => {
    const method = Reflect.get(owner, key)
    const result = await (name.startsWith('new ') ? Reflect.construct(method, args) : method.apply(owner, args))
    const items = result?.[Symbol.asyncIterator]?.()
    await items?.next()
    await items?.return?.()
    await (result?.disk?.close() ?? result?.[Symbol.asyncDispose]?.())
  }
  const late = Promise.withResolvers<void>()
  const timer = setTimeout(late.resolve, 20_000)
  const failure = await Promise.race([call(), late.promise]).then(() => [], messageOf)
  clearTimeout(timer)
  return [warnings, failure].flat()
}

/** Returns what is wrong with the response to a typo in `option`, which is a member of `holder` if there is one. */
async function mistakeOf(
  { name, position, isList }: Taker,
  subject: Subject,
  option: string,
  holder?: string,
): Promise<string | undefined> {
  // A warning is given only once, so each typo is new.
  const typo = `${option}${String.fromCodePoint(0x4e00 + typos++)}`
  const args = [...(await subject.input())]
  const [given] = [args[position]].flat() as (Record<string, object> | undefined)[]
  const misspelt =
    holder === undefined ? { [typo]: 1, ...given } : { ...given, [holder]: { [typo]: 1, ...holders[holder], ...given?.[holder] } }
  args[position] = isList ? [misspelt] : misspelt
  const messages = await messagesOf(name, subject, args)
  const message = messages.find((each) => each.includes(typo))
  if (message === undefined) return `ignores a typo in ${option}${messages.map((each) => ` (${each.slice(0, 100)})`).join('')}`
  // An error may list the options instead, and a name of two letters is too short for a guess.
  const advice = warnings.includes(message) && option.length > 2 ? `did you mean ${option}?` : option
  const isNamed = unsuggested.test(`${name} ${option}`) || message.replaceAll(typo, '').includes(advice)
  return isNamed ? undefined : `does not name ${option}: ${message.slice(0, 200)}`
}

t.test('no public function ignores a misspelt option', async (t) => {
  const mistakes: string[] = []
  for (const taker of takers) {
    const path = `${taker.name} ${taker.position}`
    if (exempt.includes(path)) continue
    const subject = subjectOf(taker.name)
    if (subject === undefined || !(subject.key in subject.owner)) {
      mistakes.push(`${path}: cannot be called; add it to subjects.ts`)
      continue
    }
    for (const [holder, options] of [[undefined, taker.options] as const, ...Object.entries(taker.nested)]) {
      if (exempt.includes(`${path} ${holder}`)) continue
      for (const option of options) {
        const mistake = await mistakeOf(taker, subject, option, holder)
        if (mistake === undefined) continue
        mistakes.push(`${[path, holder ?? []].flat().join(' ')}: ${mistake}`)
        break
      }
    }
  }
  for (const mistake of mistakes) t.comment(mistake)
  t.equal(mistakes.length, 0)
})

t.test('no exemption is obsolete', async (t) => {
  const paths = takers.flatMap(({ name, position, nested }) =>
    ['', ...Object.keys(nested)].map((holder) => `${name} ${position} ${holder}`.trim()),
  )
  t.same(
    exempt.filter((path) => !paths.includes(path)),
    [],
  )
})
