/** Shows control characters as text, so that users' text can neither drive a terminal nor forge a line of a log. */

/** Controls except the tab, line and paragraph separators, and the marks that reorder text. */
const hidden = /[^\P{Cc}\t]|[\u2028-\u202e\u2066-\u2069]/gu

/** One line. Controls appear as `cat -v` shows them: `^[` for ESC, `^J` for a line feed. */
export function escapeControls(text: string): string {
  return text.replace(hidden, (character) => {
    const code = character.charCodeAt(0)
    return code < 0x80 ? `^${String.fromCharCode(code ^ 0x40)}` : `\\${code < 0x100 ? 'x' : 'u'}${code.toString(16)}`
  })
}

/** A message that may have several lines. Every further line is indented, so that none passes for a message of its own. */
export function visibleMessage(text: string): string {
  return text
    .split(/\r?\n/)
    .map((line, index) => (index === 0 || line.startsWith('  ') ? escapeControls(line) : `  ${escapeControls(line)}`))
    .join('\n')
}

/** Escapes what `JSON.stringify` leaves raw. The value stays the same. */
export function visibleJson(json: string): string {
  return json.replace(
    /[\u007f-\u009f\u2028-\u202e\u2066-\u2069]/g,
    (each) => `\\u${each.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
