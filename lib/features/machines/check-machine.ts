/**
 * Validates the replicated state machines that an app passes to `replicate` or in the option `machines`. A "maker" is a factory
 * function that returns a machine.
 */
import { types } from 'node:util'
import { isMachineName, machineNameMessage, machinesMax } from '../../model/apps/machine.js'
import { invalidOption } from '../../model/options.js'
import type { AnyMachine, Codec, MachineMaker } from '../../protocol/contract/apps/machines.js'

type Unchecked = Partial<Record<keyof AnyMachine, unknown>> | null | undefined

const methods = ['apply', 'snapshot', 'restore'] as const

/** Checks the option `machines`. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function checkMachines(machines: unknown): ReadonlyMap<string, AnyMachine | MachineMaker> {
  if (Object.prototype.toString.call(machines) !== '[object Object]' || isFullMachine(machines))
    throw invalidOption('machines', 'machines: expected an object of machines by name, such as { ledger: machine }', undefined)
  const entries = Object.entries(machines as object)
  if (entries.length > machinesMax)
    throw invalidOption('machines', `machines: expected at most ${machinesMax}, got ${entries.length}`, entries.length)
  return new Map(
    entries.map(([name, machine]) => [
      checkName('machines', name),
      isMaker(machine) ? checkMaker(name, machine) : checkMachine(`machines.${name}`, machine),
    ]),
  )
}

export function isMaker(value: unknown): value is MachineMaker {
  return typeof value === 'function' && !('codec' in value)
}

function checkMaker(name: string, make: MachineMaker): MachineMaker {
  if (!types.isAsyncFunction(make) && !/^class\b/.test(Function.prototype.toString.call(make))) return make
  const message = `machines.${name}: expected a machine, or a synchronous function that returns one, such as () => new Ledger()`
  throw invalidOption(`machines.${name}`, message, undefined)
}

export function checkName(option: string, name: unknown): string {
  if (isMachineName(name)) return name
  const got = typeof name === 'string' ? JSON.stringify(name.slice(0, 80)) : typeof name
  throw invalidOption(option, `${option}: the name of a machine: ${machineNameMessage}; got ${got}`, got)
}

/** True if the value is meant as a machine, and not only as the holder of a codec. */
export function isFullMachine(value: unknown): boolean {
  return methods.some((method) => typeof (value as Unchecked)?.[method] === 'function')
}

export function checkMachine(option: string, value: unknown): AnyMachine {
  checkCodec(option, value)
  const machine = value as NonNullable<Unchecked>
  for (const method of machine.query === undefined ? methods : [...methods, 'query' as const])
    if (typeof machine[method] !== 'function')
      throw invalidOption(option, `${option}: expected a method ${method}; a machine has codec, ${methods.join(', ')}`, undefined)
  for (const method of ['apply', 'query'] as const)
    if (types.isAsyncFunction(machine[method]))
      throw invalidOption(option, `${option}: ${method} is async; make it synchronous`, undefined)
  // Calling a generator does not run its body, so the replica would silently keep its old state.
  for (const method of ['apply', 'query', 'restore'] as const)
    if (types.isGeneratorFunction(machine[method]))
      throw invalidOption(option, `${option}: ${method} is a generator; remove the *, which only snapshot may have`, undefined)
  return value as AnyMachine
}

export function checkCodec(option: string, value: unknown): Codec<unknown> {
  const codec = (value as Unchecked)?.codec as Partial<Codec<unknown>> | null | undefined
  if (typeof codec?.encode !== 'function' || typeof codec.decode !== 'function')
    throw invalidOption(option, `${option}: expected an object with codec: { encode, decode }`, undefined)
  if (types.isAsyncFunction(codec.encode) || types.isAsyncFunction(codec.decode))
    throw invalidOption(option, `${option}: its codec is async; make it synchronous`, undefined)
  // Any other text may be the release of a library whose object serves as the codec.
  const { version }: { readonly version?: unknown } = codec
  if (typeof version === 'string' && /^[1-9]\d*$/.test(version))
    throw invalidOption(option, `${option}: codec.version: expected the number ${version}, got it as text`, version)
  return codec as Codec<unknown>
}
