/** How the site's search reads words and ranks sections, as options of MiniSearch. Both the build and the browser use them. */

/** Words that say nothing about a topic. */
const stopWords = new Set(
  `a an and are as at be by can do does for from how i if in into is it its me my of on or our should so some something that the
  their there this to was we what when where which who why will with you your`.split(/\s+/),
)

/** Verbs that go with any task, as in "take a lock". They are also names of methods, so a query keeps them if it has no other word. */
const lightVerbs = new Set(['get', 'give', 'have', 'make', 'need', 'put', 'see', 'take', 'use', 'want'])

/** Words that are also written apart. */
const compounds =
  /\b(?:(roll)(?:s|ed|ing)?[ -](back|out)|(back|set)(?:s|ed|ing|ting)?[ -](up)|(shut)(?:s|ting)?[ -](down)|(fail)[ -](over)|(auto|pub)[ /-](scal|sub))/g

/** The manual's word, and what else people call it. */
const synonyms = {
  lock: 'mutex',
  rollback: 'undo revert',
  deploy: 'deployment ship',
  remove: 'delete',
  tls: 'ssl',
  certificate: 'cert',
  kubernetes: 'k8s',
  database: 'db',
  environment: 'env',
  config: 'configuration configure',
  authentication: 'auth authenticate login',
  alert: 'alarm notification notify',
  volume: 'persistent',
  allowlist: 'whitelist',
  dashboard: 'ui gui',
  troubleshoot: 'debug diagnose',
  cron: 'crontab periodic recurring',
  migrate: 'migration',
}

const preferred = new Map(
  Object.entries(synonyms).flatMap(([word, others]) => others.split(' ').map((other) => [stemOf(other), stemOf(word)] as const)),
)

/** Removes the endings of plurals and tenses. A stem need not be a word, as long as all forms of a word share it. */
function stemOf(word: string): string {
  return word
    .replace(/(?<=..)ie[sd]$/, 'y')
    .replace(/(?<=..[^su])s$/, '')
    .replace(/(?<=[aeiouy].*)(?<=...)(?:ing|(?<!e)ed)$/, '')
    .replace(/(?<=..)([bgmnpt])\1$/, '$1')
    .replace(/(?<=...)e$/, '')
}

function wordsOf(text: string): string[] {
  const joined = text.toLowerCase().replace(compounds, (_, ...parts: unknown[]) => parts.slice(0, -2).join(''))
  return (joined.replace(/&#?\w+;/g, ' ').match(/[\p{L}\p{N}]+/gu) ?? []).filter((word) => !stopWords.has(word))
}

function queryWordsOf(text: string): string[] {
  const words = wordsOf(text)
  const topics = words.filter((word) => !lightVerbs.has(word))
  return topics.length > 0 ? topics : words
}

function termOf(word: string): string {
  const stem = stemOf(word)
  return preferred.get(stem) ?? stem
}

/**
 * How to do a task ranks above how it fails, then come the reference and the benchmarks. The API pages and the changelog mention
 * everything, and rank last. A page's opening, which has no `titles` above it, ranks above its sections.
 */
function boostDocument(id: string, _term: string, section?: { readonly titles?: readonly string[] }): number {
  const opening = section?.titles?.length === 0 ? 1.5 : 1
  if (/\/reference\/api\/|\/internals\/|CHANGELOG/.test(id)) return 0.3 * opening
  if (/troubleshooting/.test(id)) return 0.7 * opening
  return (/\/docs\/(guides|start|concepts)\//.test(id) ? 1 : 0.5) * opening
}

export const miniSearch = {
  options: { tokenize: wordsOf, processTerm: termOf },
  searchOptions: {
    tokenize: queryWordsOf,
    boostDocument,
    boost: { title: 4, titles: 2, text: 1 },
    /** Only the last word may be unfinished. */
    prefix: (term: string, at: number, terms: readonly string[]) => at === terms.length - 1 && term.length > 1,
    /** A short word with another letter is another word: lock, block, clock. */
    fuzzy: (term: string) => (term.length > 5 ? 0.2 : false),
  },
}
