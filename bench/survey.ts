/** Times every call of an app beside its usual Redis library. RESULTS.md describes the method, and `usage` the flags. */
import { mkdirSync, writeSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { redisVersion } from './apps/redis.js'
import { machine } from './report.js'
import { measure, type Plan } from './survey/measure.js'
import { type OperationName, operations } from './survey/operations.js'
import { cleanUpAtExit, rivals, setUps, startRivals, startSetUps } from './survey/sides.js'
import { barTable, type Measured, rateTable, reportRows, smallBytes, summaryOf } from './survey/tables.js'

const allSides = [...setUps, ...rivals]
const allOperations = Object.keys(operations) as OperationName[]
const text = (value: string) => ({ type: 'string', default: value }) as const
const options = {
  only: text(''),
  sides: text(allSides.join()),
  sizes: text(`${smallBytes},50000`),
  'in-flight': text('1,64'),
  rounds: text('5'),
  'round-ms': text('150'),
  'warm-up-ms': text('400'),
  redis: text(process.env.REDIS_SERVER ?? 'redis-server'),
  waitaof: { type: 'boolean' },
  profile: { type: 'string' },
  format: text('text'),
  help: { type: 'boolean' },
} as const
const usage = `usage: npm run bench -- survey [flags]

  --only REGEXP      the operations to time: ${allOperations.join('; ')}
  --sides NAMES      default ${options.sides.default}
  --sizes BYTES      default ${options.sizes.default}
  --in-flight COUNTS default ${options['in-flight'].default}
  --rounds N         default ${options.rounds.default}
  --round-ms MS      default ${options['round-ms'].default}
  --warm-up-ms MS    default ${options['warm-up-ms'].default}
  --redis PATH       default: the variable REDIS_SERVER, or else redis-server
  --waitaof          replicated Redis waits with WAITAOF instead of WAIT
  --profile DIR      writes a CPU profile of each row and process
  --format text|json`

const flags = parseArgs({ options }).values
if (flags.help) {
  console.log(usage)
  process.exit()
}
const chosen = allOperations.filter((name) => new RegExp(flags.only).test(name))
const names = flags.sides.split(',').map((name) => allSides.find((side) => side === name) ?? refuse(`there is no side ${name}`))
const sizes = numbersOf('sizes')
const plan: Plan = {
  rounds: numbersOf('rounds')[0]!,
  roundMs: numbersOf('round-ms')[0]!,
  warmUpMs: numbersOf('warm-up-ms')[0]!,
  inFlight: numbersOf('in-flight'),
  profiles: flags.profile,
}
const redis = redisVersion(flags.redis)
if (chosen.length === 0) refuse(`no operation matches ${flags.only}`)
if (flags.format !== 'text' && flags.format !== 'json') refuse(`there is no format ${flags.format}`)
if (redis === undefined && rivals.some((name) => names.includes(name))) refuse(`${flags.redis} does not run; pass --redis PATH`)
if (flags.profile !== undefined) mkdirSync(flags.profile, { recursive: true })

// WAITAOF would be an unfair default: a replica reports its syncs only once a second, unless further writes follow.
const wait = flags.waitaof ? ['WAITAOF', '1', '1', '0'] : ['WAIT', '1', '0']
const about = { ...machine(), redis: redis ?? 'none', wait: wait[0]!, rounds: plan.rounds }
const [rows, unprinted] = [[] as Measured[], [] as Measured[]]
cleanUpAtExit()
// An interrupted survey prints what it has.
process.on('exit', () => {
  if (flags.format === 'json') writeSync(1, `${JSON.stringify({ machine: about, rows: rows.flatMap(reportRows) })}\n`)
  printRates()
  print(barTable(rows))
})

print(
  `${Object.entries(about)
    .map((pair) => pair.join(' '))
    .join(' · ')}\n`,
)
const sides = [...(await startRivals(names, flags.redis, wait)), ...(await startSetUps(names))]
for (const bytes of sizes) {
  for (const operation of chosen.filter((name) => bytes === smallBytes || operations[name].hasPayload !== false))
    for (const row of await measure(sides, operation, bytes, plan)) {
      rows.push(row)
      unprinted.push(row)
      console.error(`${Math.round(process.uptime())} s: ${summaryOf(row)}`)
    }
  printRates()
}
process.exit(rows.flatMap(reportRows).some(({ ok }) => ok === false) ? 1 : 0)

function printRates(): void {
  if (unprinted.length > 0) print(rateTable(unprinted.splice(0)))
}

/** Synchronous, so that it also works at the exit. */
function print(block: string): void {
  if (flags.format === 'text' && block !== '') writeSync(1, `${block}\n`)
}

function numbersOf(flag: 'sizes' | 'in-flight' | 'rounds' | 'round-ms' | 'warm-up-ms'): readonly number[] {
  const numbers = flags[flag].split(',').map(Number)
  return numbers.every((each) => Number.isInteger(each) && each > 0)
    ? numbers
    : refuse(`--${flag}: expected whole numbers from 1`)
}

function refuse(message: string): never {
  console.error(`${message}\n${usage}`)
  process.exit(2)
}
