/** Makes the error message of an outside service safe to show. Such a message may quote the request. Pure. */

const charsMax = 400
const hidden = '***'
/** A shorter value may be part of an ordinary word, so it is hidden only where it stands alone. */
const distinctChars = 8

/** One line of limited length, without the secrets. */
export function providerMessage(text: string, secrets: readonly (string | undefined)[]): string {
  const line = withoutSecrets(text, secrets).replace(/[\s\p{Cc}\p{Cf}]+/gu, ' ')
  return line.trim().slice(0, charsMax).toWellFormed()
}

/** Also hides the signatures of requests, and Amazon's names of accounts and resources. */
export function withoutSecrets(text: string, secrets: readonly (string | undefined)[]): string {
  const forms = secrets.flatMap((secret) => (secret ? [secret, encodeURIComponent(secret.toWellFormed())] : []))
  let redacted = text
  for (const form of forms.sort((a, b) => b.length - a.length))
    redacted = redacted.replaceAll(form.length < distinctChars ? wholeWord(form) : form, hidden)
  return redacted.replace(/\b((?:Credential|Signature|Security-Token)=|arn:)[^\s&,"']+/gi, `$1${hidden}`)
}

function wholeWord(word: string): RegExp {
  return new RegExp(`(?<!\\w)${word.replace(/\W/g, '\\$&')}(?!\\w)`, 'g')
}
