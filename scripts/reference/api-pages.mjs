// The index of the API, one page for each area, and the page of what is advanced.
import ts from 'typescript'
import { advancedPage, markedMembersOf, markOf } from './advanced.mjs'
import { callsWithExample } from './areas.mjs'
import { allAreas, referencesIn } from './catalogue.mjs'
import { codeOf } from './examples.mjs'
import { generatedNote, hrefOf, linkTo, pageOf, prose, table } from './markdown.mjs'
import { innerMembersOf, membersOf, nameOf } from './members.mjs'
import { commentOf, entries } from './program.mjs'
import { twinsSection } from './twins.mjs'

const tagTitles = {
  throws: 'Throws',
  param: 'Parameter',
  returns: 'Returns',
  see: 'See',
}

const advancedTitle = 'Advanced API'

/** Pairs of a path below docs/reference and a text. */
export function apiPages(program, items, complain) {
  const examples = new Map()
  const pages = allAreas.map((area) => {
    const from = `api/${area.page}.md`
    const page = { checker: program.getTypeChecker(), items, from, examples }
    const own = [...items.values()].filter((item) => item.area === area).sort(inOrderOf(area))
    const intro = `This page describes ${area.roots ? 'a part of ' : ''}\`${area.entry}\`. The [index](../api.md) lists all pages.`
    const contents = own.filter(({ exports }) => exports.length > 0).map((item) => linkTo(item, item.name, from))
    return [from, pageOf([`# ${area.title}`, generatedNote, intro, contents.join(', '), own.map((item) => section(item, page))])]
  })
  const from = `api/${advancedPage}.md`
  pages.push([from, advancedPageOf({ checker: program.getTypeChecker(), items, from, examples })])
  for (const name of callsWithExample) if (!examples.has(name)) complain(`${name} has no @example`)
  return [['api.md', indexPage([...items.values()], examples, complain)], ...pages]
}

/** The names at which the area begins, then the exported values, the exported types, and the rest. */
function inOrderOf({ roots = [] }) {
  const rank = ({ name, kind, exports }) => {
    if (roots.includes(name)) return roots.indexOf(name) - roots.length
    return exports.length === 0 ? 3 : ({ class: 0, function: 1 }[kind] ?? 2)
  }
  return (a, b) => rank(a) - rank(b) || a.heading.split(' ')[1].localeCompare(b.heading.split(' ')[1], 'en')
}

/** For each entry: the tagged members, the tagged exports, and then the types that only they use. */
function advancedPageOf(page) {
  const all = [...page.items.values()]
  const groups = [...entries.keys()].map((entry) => {
    const own = all.filter(({ area }) => area.entry === entry).sort(inOrderOf({}))
    const members = own.flatMap((owner) => markedMembersOf(owner).map((member) => ({ ...member, owner })))
    const moved = own.filter(({ area }) => area.page === advancedPage)
    const tagged = moved.filter(({ declarations }) => markOf(declarations) !== undefined)
    const rows = [...members, ...tagged].map((each) => [
      linkToMarked(each, page.from),
      prose(markOf(each.declarations).text, page.from),
    ])
    if (rows.length + moved.length === 0) return []
    return [
      `## ${entry}`,
      rows.length > 0 && table(['name', 'what to use instead'], rows),
      members.map((member) => memberSection(member, page)),
      [...tagged, ...moved.filter((item) => !tagged.includes(item))].map((item) => section(item, page, '###')),
    ]
  })
  return pageOf([
    `# ${advancedTitle}`,
    generatedNote,
    'Most programs need nothing on this page. The [other pages](../api.md) describe the usual way to do each job.',
    'Advanced items are fully supported. They give more control than the usual way, and take more work to use correctly.',
    'The types that only these items use are also described here.',
    groups,
  ])
}

function memberSection({ name, declarations, owner }, page) {
  return [
    `### ${name}`,
    advice({ declarations }, page),
    declared(name, locationOf(name), declarations, page),
    `A member of ${linkTo(owner, owner.name, page.from)}.`,
  ]
}

/** Says why something is on the advanced page, and what to use instead. */
function advice({ declarations, neededBy }, { from }) {
  const mark = markOf(declarations)
  if (mark !== undefined) return `**Advanced.** ${prose(mark.text, from).replace(/\s+/g, ' ')}`
  return neededBy && `Needed only with ${neededBy.map((each) => linkToMarked(each, from)).join(', ')}.`
}

function linkToMarked(marked, from) {
  return linkTo(marked.owner === undefined ? marked : locationOf(marked.name), marked.name, from)
}

/** Where a tagged member is described. */
function locationOf(path) {
  return { area: { page: advancedPage }, heading: path }
}

function indexPage(items, examples, complain) {
  const pages = allAreas.map(({ page, title, entry }) => {
    const calls = [...examples].filter(([, { area }]) => area.page === page).map(([name, item]) => linkTo(item, name, 'api.md'))
    return [`[${title}](api/${page}.md)`, `\`${entry}\``, calls.join(', ')]
  })
  const exportsOf = (entry) =>
    items
      .filter(({ area }) => area.page !== advancedPage)
      .flatMap((item) => item.exports.filter((each) => each.entry === entry).map(({ name }) => ({ name, item })))
      .sort((a, b) => a.name.localeCompare(b.name, 'en'))
      .map(({ name, item }) => linkTo(item, name, 'api.md'))
  return pageOf([
    '# The API',
    generatedNote,
    'A program begins with `createPeer`, which makes its process a member of a cluster, or with `connect`, which uses a cluster ' +
      'from outside. Both give a `Cluster`. The [fields of a spec](spec.md) and the [error codes](errors.md) have pages of their own.',
    'In the examples, `peer` is what `createPeer` gave, `cluster` is a peer or a client, and `signal` is an `AbortSignal`. ' +
      'The signatures leave out `readonly`.',
    table(['page', 'import from', 'calls with an example'], pages),
    'These pages and the lists below show one way to do each job. ' +
      `[${advancedTitle}](api/${advancedPage}.md) has the remaining exports and members, each with what to use instead.`,
    twinsSection(items, complain),
    [...entries.keys()].map((entry) => [`## Exports of ${entry}`, exportsOf(entry).join(',\n')]),
  ])
}

function section(item, page, level = '##') {
  const { name, kind, heading, declarations, exports } = item
  const as = (each) => `\`${each.entry}\`${each.name === name ? '' : ` as \`${each.name}\``}`
  const origin = exports.length > 0 ? `Exported by ${exports.map(as).join(' and ')}.` : 'Not exported by name.'
  const head = [`${level} ${heading}`, advice(item, page)]
  if (kind !== 'interface' && kind !== 'class') return [head, declared(name, item, declarations, page), origin]

  const marked = markedMembersOf(item)
  const members = membersOf(declarations).filter((member) => !marked.some((each) => each.declarations.includes(member)))
  const bases = declarations.flatMap((each) => each.heritageClauses ?? []).flatMap(({ types }) => types)
  const parameters = declarations[0].typeParameters?.map((each) => typeText(each, page))
  const rows = name === 'ErrorDetail' ? [] : members.filter((each) => !isCall(each)).flatMap((each) => rowsOf(each, '', page))
  const calls = [...new Set(members.filter(isCall).map(nameOf))].map((call) => {
    const overloads = members.filter((each) => nameOf(each) === call)
    const path = `${name}.${call}`
    return [`${level}# ${path}`, declared(path, { area: item.area, heading: path }, overloads, page)]
  })
  return [
    head,
    declarations.map((each) => described(name, item, each, page)),
    [
      origin,
      parameters && `Type parameters: ${parameters.join(', ')}.`,
      bases.length > 0 && `Has all members of ${bases.map((each) => typeText(each, page)).join(', ')}.`,
      marked.length > 0 && `Also has [advanced members](${hrefOf(locationOf(marked[0].name), page.from)}).`,
    ]
      .filter(Boolean)
      .join(' '),
    name === 'ErrorDetail' && 'Its members are the [error codes](../errors.md).',
    rows.length > 0 && table(['member', 'type', 'meaning'], rows),
    calls,
  ]
}

/** The signatures, their comments, and links to the types in them. */
function declared(name, location, declarations, page) {
  const used = new Set(
    declarations.flatMap((each) => referencesIn(page.checker, each)).map(({ symbol }) => page.items.get(symbol)),
  )
  const links = [...used]
    .filter((item) => item !== undefined && item !== location)
    .map((item) => linkTo(item, item.name, page.from))
  return [
    `\`\`\`ts\n${declarations.map(signatureOf).join('\n')}\n\`\`\``,
    declarations.map((each) => described(name, location, each, page)),
    links.length > 0 && `Types: ${links.join(', ')}.`,
  ]
}

function described(name, location, declaration, { from, examples }) {
  const { text, tags } = commentOf(declaration)
  const exampleBlocks = tags.filter((tag) => tag.name === 'example').map((tag) => `Example:\n\n\`\`\`ts\n${codeOf(tag)}\n\`\`\``)
  if (exampleBlocks.length > 0) examples.set(name, location)
  const tagLines = tags.filter((tag) => tag.name in tagTitles).map((tag) => `- ${formatTag(tag, from).replace(/\s+/g, ' ')}`)
  return [prose(text, from), tagLines.join('\n'), exampleBlocks]
}

function formatTag({ name, text }, from) {
  const description = name === 'param' ? text.replace(/^\w+(\.\w+)*/, '`$&`:') : text.replace(/^\{(\w+)\}/, '`$1`')
  if (name === 'throws' && /^Never\b/.test(text)) return prose(text.replace('Never', 'Never throws'), from)
  const continued = name === 'throws' ? description.replace(/^[A-Z](?=[a-z]+\b)/, (first) => first.toLowerCase()) : description
  return `${tagTitles[name]} ${prose(continued, from)}`
}

/** A row for the member, and rows for the members of an object type that it declares in place, if they have comments. */
function rowsOf(member, prefix, page) {
  const { text, tags } = commentOf(member)
  const meaning = [
    prose(text, page.from),
    ...tags.filter(({ name }) => name in tagTitles).map((tag) => formatTag(tag, page.from)),
  ]
  const path = `${prefix}${nameOf(member)}`
  const inner = innerMembersOf(member)
  const type =
    inner.length > 0 && ts.isTypeLiteralNode(member.type) ? 'object' : typeText(member.type ?? member.initializer, page)
  const row = [`\`${path}${member.questionToken ? '?' : ''}\``, type, meaning.join(' ')]
  return [row, ...inner.flatMap((each) => rowsOf(each, `${path}.`, page))]
}

/** A type on one line, in which the names of other types are links. */
function typeText(node, { checker, items, from }) {
  if (node === undefined) return ''
  const { text } = node.getSourceFile()
  const code = (start, end) => {
    const piece = oneLine(text.slice(start, end).replace(/\/\*\*[\s\S]*?\*\//g, '')).replaceAll('`', "'")
    return piece.replace(/\S(.*\S)?/, '`$&`')
  }
  let [written, at] = ['', node.getStart()]
  for (const { node: name, symbol } of referencesIn(checker, node).filter((each) => items.has(each.symbol))) {
    written += code(at, name.getStart()) + linkTo(items.get(symbol), items.get(symbol).name, from)
    at = name.end
  }
  return written + code(at, node.end)
}

function signatureOf(declaration) {
  const text = `${ts.isVariableDeclaration(declaration) ? 'const ' : ''}${declaration.getText()}`.replace(
    /^(export )?(declare )?|;$/g,
    '',
  )
  if (!text.includes('/**') && oneLine(text).length <= 120) return oneLine(text)
  const indent = ts.isSourceFile(declaration.parent) || ts.isVariableDeclaration(declaration) ? /^$/gm : /^ {4}/gm
  return plain(text)
    .replace(indent, '')
    .replace(/^( {4})+/gm, (spaces) => spaces.slice(spaces.length / 2))
    .replace(/;$|^ (?=\|)/gm, '')
}

function plain(text) {
  return text.replace(/\breadonly |import\(['"][^)]*\)\./g, '')
}

function oneLine(text) {
  return plain(text).replace(/\s+/g, ' ').replace(/; \}/g, ' }')
}

/** Calls get a heading of their own, and so does a property with an example. */
function isCall(member) {
  const isSignature = ts.isFunctionLike(member) && !ts.isAccessor(member) && !ts.isIndexSignatureDeclaration(member)
  return isSignature || commentOf(member).tags.some(({ name }) => name === 'example')
}
