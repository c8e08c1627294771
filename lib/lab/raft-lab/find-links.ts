/** Finds the links of the Raft lab in a student's homework, which may be plain text, Markdown or HTML. */
import { linkFields } from './link.js'

/** A comma or a colon belongs to a link only within a list. Elsewhere it is the punctuation of the text. */
const field = String.raw`(?:script|off)=(?:[a-z\d%:,-]*[a-z\d])?|[a-z]+=[a-z\d%-]*`
const link = new RegExp(`(?:#|^)(?=(?:${linkFields.join('|')})=)(?:${field})(?:,*&+(?:${field}))*`, 'gi')

/** Each different link, from its `#` to the first character that cannot belong to it. At the start of the text, `#` is optional. */
export function findLinks(text: string): string[] {
  const unescaped = text
    .trim()
    .replace(/\\(?=[#&=:,-])/g, '')
    .replaceAll('&amp;', '&')
  return [...new Set(unescaped.match(link))]
}
