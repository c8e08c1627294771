/** Finds warnings that a tutorial's commands print but its page does not mention, so that the tutorial's test can fail on them. */
import { patternOf } from './pattern.js'

/** How the command line, a peer's default logger and Node begin a warning. `skein server` puts a host's name before it. */
const warningStart = /^(?:\S+ +)?(?:warning|error):|^skein: |^\(node:\d+\) |^⚠/i

/**
 * The warnings in the output that the page does not explain. A page explains a warning by quoting it, as a line of a block or
 * between backticks. The quote may leave parts out with `…`, but must keep at least three words.
 * @param varying Parts that differ between runs, such as the names of hosts.
 */
export function unexplainedWarnings(page: string, output: string, varying: readonly RegExp[] = []): string[] {
  const masked = (line: string): string => varying.reduce((text, part, at) => text.replace(part, `<${at}>`), line)
  const quotes = [...page.split('\n'), ...(page.match(/(?<=`)[^`\n]+(?=`)/g) ?? [])]
    .map(tidy)
    .filter((quote) => warningStart.test(quote) && (quote.match(/[a-z]{2,}/gi) ?? []).length >= 3)
    .map((quote) => patternOf(masked(quote)))
  const warnings = output
    .split('\n')
    .map(tidy)
    .filter((line) => warningStart.test(line))
  return warnings.filter((warning) => !quotes.some((quote) => quote.test(masked(warning))))
}

function tidy(line: string): string {
  return line.trim().replace(/\s+/g, ' ')
}
