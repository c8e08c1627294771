/** Rewords the Kubernetes API server's 403 errors for a user who wrote a skein task rather than a pod spec. Pure. */

const hints: readonly (readonly [form: RegExp, hint: string])[] = [
  [/ cannot \w+ resource /, "add this right to the Role of the peer's account"],
  [/^violates PodSecurity "restricted/, 'set a numeric user above 0, cap_drop: [ALL] and security_opt: [no-new-privileges]'],
  // A limit without a reservation is sent with a request of 0.
  [/but request is 0\b|no request is specified or request is 0|must specify requests\./, 'give the task a reservation'],
]

/** The reason for a 403, with a hint. A task's error message is truncated, so unhelpful parts are removed. */
export function explainDenial(message: string): string {
  const fullText = message.replace(/^\S+ (?:"[^"]*" )?is forbidden: /, '')
  // Pod Security adds to each violation the fields of the pod that would fix it.
  const reason = fullText.startsWith('violates PodSecurity')
    ? fullText.replace(/ \([^()]* must set securityContext[^()]*\)/g, '')
    : fullText
  const hint = hints.find(([form]) => form.test(reason))?.[1]
  return hint === undefined ? reason : `${reason}; ${hint}`
}
