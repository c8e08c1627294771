/**
 * Finds the CLI commands in the plain-text remedy of an alert, so that the dashboard can show them as code. Runs in the browser.
 */

/** The groups whose commands have two words. */
const groups =
  'access|backups|ca|cache|certificate|compose|config|duty|image|job|level|machine|namespace|network|node|queue|raft|registry|rehearsal|rollout|secret|server|service|stack|task|token|volume|webhook'
const singles = 'backup|doctor|down|events|problems|restore|status|top|up|why'
/** The words with which a sentence continues after a command. */
const prose =
  'after|again|allows|and|before|checks|explains|for|has|if|in|lists|names|on|once|or|resets|returns|says|shows|starts|tells|then|there|to|tries|unless|when|which|with'
const command = new RegExp(
  `(\`[^\`]+\`|\\bskein (?:(?:${groups}) [a-z-]+|(?:${singles})\\b)(?: (?!(?:${prose})(?![^\\s,;]))[^\\s,;()]+)*)`,
)

/** Alternates prose and commands, beginning with prose. */
export function splitAdvice(advice: string): readonly string[] {
  return advice.split(command).map((part, at) => (at % 2 === 1 ? part.replaceAll('`', '') : part))
}
