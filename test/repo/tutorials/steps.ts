/** Parses a tutorial's Markdown into the steps that a test replays: files to save, and commands with their expected output. */

/** `terminals` are the names in the prompt: `h1,h2#` gives two, and `$` gives the empty name. */
export type Step = { readonly terminals: readonly string[] } & (
  | { readonly kind: 'file'; readonly path: string; readonly text: string }
  | { readonly kind: 'command'; readonly command: string; readonly expected: readonly string[] }
)

/**
 * A `console` block holds commands, each with its output. Any other block is a file if the paragraph before it says
 * "Save … as `PATH`". The file is saved where the last command ran.
 */
export function stepsOf(page: string): Step[] {
  const steps: Step[] = []
  for (const [, paragraph = '', language, text = ''] of page.matchAll(/^(?:(.*)\n\n)?```(\w+)\n([\s\S]*?)^```$/gm)) {
    const path = /\b[Ss]ave\b.*? as `([^`]+)`/.exec(paragraph)?.[1]
    if (language === 'console') steps.push(...commandsOf(text))
    else if (path !== undefined) steps.push({ kind: 'file', terminals: steps.at(-1)?.terminals ?? [''], path, text })
    else throw new Error(`the page does not say what to do with this block:\n${text}`)
  }
  return steps
}

function commandsOf(block: string): Step[] {
  return block.split(/^(?=\$ |\w[\w,]*# )/m).map((part) => {
    const [first = '', ...expected] = part.trimEnd().split('\n')
    const [, prompt, command] = /^([\w,]*)[$#] (.*)/.exec(first) ?? []
    if (prompt === undefined || command === undefined) throw new Error(`this line has no prompt: ${first}`)
    return { kind: 'command', terminals: prompt.split(','), command, expected }
  })
}
