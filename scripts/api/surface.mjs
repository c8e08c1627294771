// The surface is the part of the API that declarations do not show: exported values, commands, spec fields and exit codes.
//
// Each line is `subject: word word …`. A word is something that users may rely on, so it must stay. `name=*` accepts any value,
// and so covers `name=json`. `!name` is something that users must supply, so an existing subject must not gain one.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

/** The private values that define the surface, with their modules. */
export const internals = {
  buildProgram: 'lib/frontends/cli/program',
  exitCodes: 'lib/frontends/cli/exit-codes',
  exitCodeOf: 'lib/frontends/cli/exit-codes',
  deservesRestart: 'lib/frontends/cli/restart',
  specFields: 'lib/model/spec/spec-fields',
}

/** The surface of the package in `dir`, given its `internals`. */
export async function surfaceOf(dir, { buildProgram, exitCodes, exitCodeOf, deservesRestart, specFields }) {
  const { version, bin, exports } = JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8'))
  const entries = Object.entries(exports).map(async ([path, target]) => {
    const values = target.default === undefined ? {} : await import(pathToFileURL(join(dir, target.default)))
    return line(`entry skein${path.slice(1)}`, [target.types && '(types)', Object.keys(values)])
  })
  const codes = readFileSync(join(dir, 'dist/npm/types/base/errors.d.ts'), 'utf8').match(/(?<=^ +)ERR_SKEIN_\w+(?=:)/gm)
  const exitWords = (error) => [`exit=${exitCodeOf(error)}`, `up=${deservesRestart(error) ? 'temporary' : 'permanent'}`]
  return [
    line('executables', Object.keys(bin)),
    ...(await Promise.all(entries)),
    ...commandLines(await buildProgram({ version, env: {} }, () => {})),
    ...fieldLines(specFields),
    line(
      'exit codes',
      Object.entries(exitCodes).map((pair) => pair.join('=')),
    ),
    ...[...new Set(codes)].map((code) => line(`error ${code}`, exitWords(Object.assign(new Error(), { code })))),
  ].join('\n')
}

/** An alias has a line of its own, so a command may be renamed if its old name stays as an alias. */
export function commandLines(command, parent = 'command') {
  const flags = command.options.map((option) => [
    [option.short, option.long]
      .filter(Boolean)
      .map((name) => [!option.required && name, (option.required || option.optional) && expectedValue(name, option)]),
    option.mandatory && `!${option.long}`,
  ])
  const positional = command.registeredArguments.map((argument, at) => [
    expectedValue(`arg${at + 1}`, argument),
    argument.required && `!arg${at + 1}`,
  ])
  return [command.name(), ...command.aliases()].flatMap((name) => [
    line(`${parent} ${name}`, [positional, flags]),
    ...command.commands.flatMap((each) => commandLines(each, `${parent} ${name}`)),
  ])
}

export function fieldLines(fields, path = 'spec') {
  const rows = Object.entries(fields)
  return [
    line(
      path,
      rows.map(([name, { isRequired }]) => [name, isRequired && `!${name}`]),
    ),
    ...rows.flatMap(([name, row]) => (row.fields === undefined ? [] : fieldLines(row.fields, `${path}.${name}`))),
  ]
}

/** One line for each breaking change between two surfaces. */
export function surfaceBreaks(recorded, current) {
  const subjects = parse(current)
  return [...parse(recorded)].flatMap(([subject, was]) => {
    const now = subjects.get(subject)
    if (now === undefined) return `${subject}: was removed`
    const lost = was.filter((word) => !word.startsWith('!') && !now.includes(word) && !now.includes(word.replace(/=.*/, '=*')))
    const required = now.filter((word) => word.startsWith('!') && !was.includes(word))
    return [
      ...lost.map((word) => `${subject}: no longer has ${word}`),
      ...required.map((word) => `${subject}: now requires ${word.slice(1)}`),
    ]
  })
}

function expectedValue(name, { argChoices = ['*'], variadic }) {
  return [argChoices.map((choice) => `${name}=${choice}`), variadic && `${name}...`]
}

function line(subject, words) {
  return [`${subject}:`, ...words.flat(Infinity).filter(Boolean)].join(' ')
}

function parse(surface) {
  return new Map([...surface.matchAll(/^(\w[^:\n]*):(.*)$/gm)].map(([, subject, words]) => [subject, words.match(/\S+/g) ?? []]))
}
