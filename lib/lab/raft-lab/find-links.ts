/** Finds the links of the Raft lab in a student's homework, which may be plain text, an email, Markdown or HTML. */
import { linkFields } from './link.js'

/** A comma or a colon belongs to a link only within a list. Elsewhere it is the punctuation of the text. */
const field = String.raw`(?:script|off)=(?:[a-z\d:,-]*[a-z\d])?|[a-z]+=[a-z\d-]*`
/** The number of fields is limited, because each takes space on the matcher's stack. */
const link = new RegExp(`(?:#|^)(?=(?:${linkFields.join('|')})=)(?:${field})(?:,*&+(?:${field})){0,100}`, 'gi')

/** Each different link, from its `#` to the first character that cannot belong to it. At the start of the text, `#` is optional. */
export function findLinks(text: string, challengeIds: readonly string[]): string[] {
  return [...new Set(joinWrappedLinks(decodeEscapes(text), challengeIds).trim().match(link))]
}

/** Undoes what happens to a link in the source of an email, in a redirecting URL, and in HTML, JSON or Markdown. */
function decodeEscapes(text: string): string {
  const withoutSoftBreaks = text.replace(/=\r?\n/g, '')
  const isQuotedPrintable = withoutSoftBreaks.includes('seed=3D')
  return (isQuotedPrintable ? withoutSoftBreaks.replaceAll('=3D', '=') : text)
    .replace(/(?:%(?:25)?|\\u00)([2-7][\da-f])/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
    .replace(/&(?:amp;){1,2}/g, '&')
    .replace(/&#(\d{2,3}|x[\da-f]{2});/gi, (_, code: string) => String.fromCharCode(Number(`0${code}`)))
    .replace(/\\(?=[#&=:,-])|<wbr>|[\u00ad\u200b]/g, '')
}

/**
 * Joins the lines of a link that a mail program or a PDF has wrapped. Only the challenge's id, which the lab writes after the run,
 * tells the link's last line from the sentence that follows it.
 */
function joinWrappedLinks(text: string, challengeIds: readonly string[]): string {
  const lines = text.split('\n').map((line) => line.replace(/^[>\s]+/, '').trimEnd())
  const endings = challengeIds.map((id) => [...`&challenge=${id}`].join('\n?'))
  const wrapped = new RegExp(String.raw`#[a-z\d=&:,\n-]*?(?:${endings.join('|')})(?![a-z\d-])`, 'g')
  return lines.join('\n').replace(wrapped, (found) => found.replaceAll('\n', ''))
}
