// The page of a spec's fields. Types and meanings come from `ServiceSpec`; defaults and effects from the model's table.
import { inspect } from 'node:util'
import ts from 'typescript'

import { specFields } from '../../dist/lib/model/spec/spec-fields.js'
import { generatedNote, pageOf, prose, table } from './markdown.mjs'
import { commentOf, isOurs } from './program.mjs'

const changes = {
  replace: ['replaces tasks', 'A [rollout](../guides/rollouts.md) replaces the tasks.'],
  version: ['new version', 'The service gets a new version. Running tasks stay, unless they no longer fit the placement.'],
  ports: ['by ports', 'Tasks are replaced only if the ports on which they themselves listen change.'],
  keep: ['keeps tasks', 'No task is replaced.'],
}

const defaultSentence = /(?:^|(?<=\. ))Default:? (.*?)\.(?: |$)/

export function specPage(program, items, complain) {
  const checker = program.getTypeChecker()
  const [symbol] = [...items].find(([, { name }]) => name === 'ServiceSpec')
  return pageOf([
    '# The fields of a spec',
    generatedNote,
    'A `ServiceSpec` says what should run. `services.create` takes one, and each service of a [stack file](compose-keys.md) becomes one.',
    'In the tables, `[]` stands for the items of a list. The last column says what a change of the field does:',
    table(['a change', 'effect'], Object.values(changes)),
    sectionsOf('', [checker.getDeclaredTypeOfSymbol(symbol)], { fields: specFields }, { checker, complain }),
  ])
}

/** A table of the fields that `types` have between them, and then the tables of the fields that hold objects. */
function sectionsOf(path, types, parent, context) {
  const { checker, complain } = context
  const shapes = types.flatMap((type) => shapesOf(checker, type))
  const properties = shapes.flatMap((shape) =>
    shape
      .getProperties()
      .map((symbol) => ({ symbol, shape, type: checker.getNonNullableType(checker.getTypeOfSymbol(symbol)) }))
      .filter(({ type }) => !(type.flags & ts.TypeFlags.Never)),
  )
  const fields = [...new Set(properties.map(({ symbol }) => symbol.name))].map((name) => {
    const variants = properties.filter(({ symbol }) => symbol.name === name)
    const row = { change: parent.change, ...parent.fields?.[name] }
    const fullName = path === '' ? name : `${path}.${name}`
    const meaning = meaningOf(checker, variants, shapes)
    if (meaning === '') complain(`the field ${fullName} of a spec has no description`)
    const isRequired =
      variants.length === shapes.length && variants.every(({ symbol }) => !(symbol.flags & ts.SymbolFlags.Optional))
    const [fallback, rest] = defaultOf(row, meaning, isRequired)
    const variantTypes = variants.map(({ type }) => type)
    const typeText = [...new Set(variantTypes.map((type) => textOf(checker, type)))].join(' | ')
    const isList = variantTypes.some((type) => checker.isArrayType(type))
    return {
      cells: [
        `\`${fullName}\``,
        `\`${typeText}\``,
        fallback,
        prose(rest, 'spec.md'),
        changes[row.change]?.[0] ?? 'see its fields',
      ],
      below: sectionsOf(isList ? `${fullName}[]` : fullName, variantTypes, row, context),
    }
  })
  if (fields.length === 0) return []
  const head = ['field', 'type', 'default', 'meaning', 'a change']
  return [
    `## ${path || 'The service'}`,
    table(
      head,
      fields.map(({ cells }) => cells),
    ),
    fields.map(({ below }) => below),
  ]
}

/** The kinds of object with named fields that a type allows, itself or as the items of a list. */
function shapesOf(checker, type) {
  if (type.isUnion()) return type.types.flatMap((each) => shapesOf(checker, each))
  if (checker.isArrayType(type)) return shapesOf(checker, checker.getTypeArguments(type)[0])
  const isObject = (type.isIntersection() ? type.types : [type]).every(({ flags }) => flags & ts.TypeFlags.Object)
  return isObject && type.getProperties().some(({ declarations }) => declarations?.some(isOurs)) ? [type] : []
}

/** Where kinds of object differ by their `type`, as mounts do, each meaning names the kinds that have it. */
function meaningOf(checker, variants, shapes) {
  const kindsByText = new Map()
  for (const { symbol, shape } of variants) {
    const text = commentOf(symbol.declarations[0]).text.replace(/\s+/g, ' ')
    if (text === '') return ''
    const kind = shape.getProperty('type') && checker.getTypeOfSymbol(shape.getProperty('type')).value
    kindsByText.set(text, [...(kindsByText.get(text) ?? []), kind])
  }
  const labelOf = (kinds) => (kinds.length < shapes.length && kinds.every(Boolean) ? `For \`${kinds.join('` and `')}\`: ` : '')
  return [...kindsByText].map(([text, kinds]) => labelOf(kinds) + text).join(' ')
}

/** The default, and the meaning without it. The comment gives a default that depends on other fields. */
function defaultOf(row, meaning, isRequired) {
  const [sentence = '', defaultText] = defaultSentence.exec(meaning) ?? []
  const rest = meaning.replace(sentence, '').trim() || meaning
  const isSimple = defaultText === undefined || /^[^ ]+$/.test(defaultText)
  if (row.default !== undefined && isSimple) return [`\`${inspect(row.default, { breakLength: Infinity })}\``, rest]
  if (defaultText !== undefined) return [prose(defaultText, 'spec.md'), rest]
  if (isRequired) return ['required', meaning]
  return [/\bdefault\b|Left out/i.test(meaning) ? 'see the meaning' : 'not set', meaning]
}

function textOf(checker, type) {
  if (checker.isArrayType(type)) {
    const item = textOf(checker, checker.getTypeArguments(type)[0])
    return item.includes(' | ') ? `(${item})[]` : `${item}[]`
  }
  if (type.isUnion() && !(type.flags & ts.TypeFlags.Boolean))
    return [...new Set(type.types.map((each) => textOf(checker, each)))].sort().join(' | ').replace('false | true', 'boolean')
  if (shapesOf(checker, type).length > 0) return 'object'
  if (type.isIntersection()) return textOf(checker, type.types[0])
  const values = type.flags & ts.TypeFlags.Object ? type.getStringIndexType() : undefined
  if (values !== undefined) return `Record<string, ${textOf(checker, values)}>`
  return checker
    .typeToString(type)
    .replaceAll('"', "'")
    .replace(/^\{\}$/, 'unknown')
}
