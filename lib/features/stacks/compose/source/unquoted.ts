/**
 * Detects unquoted YAML values that Compose would change, such as `1.10` or `True`, so that skein can warn about them. Compose
 * parses them as a number, boolean or date and prints them again, whereas skein passes them on as written.
 */

const booleanForm = /^(?:True|TRUE|False|FALSE)$/
const dateForm = /^\d{4}-\d\d?-\d\d?(?:[Tt]\d\d?:\d\d?:\d\d?(?:\.\d+)?(?:Z|[-+]\d\d:\d\d)| \d\d?:\d\d?:\d\d?(?:\.\d+)?)?$/
const numberForm = /^[-+]?(?:0[xX][\da-fA-F]+|0[oO][0-7]+|0[bB][01]+|(?:\.\d+|\d+(?:\.\d*)?)(?:[eE][-+]?\d+)?)$/
/** Numbers that Compose prints unchanged. It prints a fraction with an exponent from a million upwards, and below 0.0001. */
const stableForm = /^(?:0|-?[1-9]\d{0,18}|-?(?:[1-9]\d{0,5}\.|0\.(?!0000))\d{0,8}[1-9])$/

/** The warning for an unquoted value that Compose would rewrite. It does not quote the value, which may be a password. */
export function unquotedCaveat(text: string): string | undefined {
  const kind = rewrittenKindOf(text)
  return kind && `skein passes this value as it is written, and Compose rewrites it as ${kind}; put it in quotes`
}

function rewrittenKindOf(text: string): string | undefined {
  if (booleanForm.test(text)) return 'a boolean in lower case'
  if (dateForm.test(text)) return 'a time'
  const isNumber = /^[-+.\d]/.test(text) && numberForm.test(text.replaceAll('_', ''))
  return isNumber && !stableForm.test(text) ? 'a plain number' : undefined
}
