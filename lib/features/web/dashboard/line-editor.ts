/** Does what a terminal's line discipline would, for a command that has no terminal. Runs in the browser. */

export interface LineEdit {
  /** What was typed and is not sent yet. */
  readonly line: string
  /** For the screen. */
  readonly echo: string
  /** For the command. */
  readonly input: string
  /** The command's input ends after `input`. */
  readonly isEnd: boolean
}

const keys = { enter: '\r', backspace: '\u007f', ctrlC: '\u0003', ctrlD: '\u0004', ctrlU: '\u0015', escape: '\u001b' }

/** @param typed One key, or pasted text. */
export function editLine(before: string, typed: string): LineEdit {
  const line = [...before]
  let [echo, input] = ['', '']
  // Arrows and function keys arrive as escape sequences.
  for (const char of typed.startsWith(keys.escape) ? '' : typed) {
    if (char === keys.ctrlD && line.length === 0) return { line: '', echo, input, isEnd: true }
    if (char === keys.ctrlD) input += line.splice(0).join('')
    else if (char === keys.enter) {
      echo += '\n'
      input += `${line.splice(0).join('')}\n`
    } else if (char === keys.ctrlC) {
      echo += '^C\n'
      line.length = 0
    } else if (char === keys.backspace || char === keys.ctrlU) {
      echo += '\b \b'.repeat(line.splice(char === keys.ctrlU ? 0 : -1).length)
    } else if (char >= ' ') {
      echo += char
      line.push(char)
    }
  }
  return { line: line.join(''), echo, input, isEnd: false }
}
