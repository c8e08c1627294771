/** The dashboard's sign-in form, which exchanges an access key for a session. */
import { useRef, useState } from 'preact/hooks'
import { isMounted, signIn } from './connection.js'

export function SignIn(props: { refusal: string | undefined; acceptsKeys: boolean; onSignedIn: () => void }) {
  const input = useRef<HTMLInputElement>(null)
  const [rejection, setRejection] = useState(props.refusal)
  const [isSending, setSending] = useState(false)
  const submit = (event: Event): void => {
    event.preventDefault()
    // Send only the key's secret part. The server already knows the managers' addresses.
    const [key] = /SKN-A1-[0-9a-z-]+/i.exec(input.current?.value.replace(/\s/g, '') ?? '') ?? []
    if (key === undefined) setRejection('An access key begins with skein://SKN-A1-. You cannot sign in with a join string.')
    else {
      setSending(true)
      signIn(key).then(props.onSignedIn, (error: Error) => {
        setRejection(error.message)
        setSending(false)
      })
    }
  }
  return (
    <form class="panel closed" onSubmit={submit}>
      <h1>skein</h1>
      {rejection && (
        <p role="alert" class="notice bad">
          {rejection}
        </p>
      )}
      {isMounted ? (
        <button type="button" class="primary" onClick={() => location.reload()}>
          Reload
        </button>
      ) : props.acceptsKeys ? (
        <>
          <label class="stack">
            Access key
            <input ref={input} type="password" required autocomplete="current-password" placeholder="skein://SKN-A1-…" />
          </label>
          <button type="submit" class="primary" disabled={isSending}>
            Sign in
          </button>
          <small>
            An admin creates a key with <code>skein access create</code>. A link from <code>skein dashboard</code> or{' '}
            <code>peer.dashboard.link()</code> needs no key.
          </small>
        </>
      ) : (
        <p class="muted">
          Signing in with an access key requires HTTPS or loopback. Instead, open a new link from <code>skein dashboard</code> or{' '}
          <code>peer.dashboard.link()</code>.
        </p>
      )}
    </form>
  )
}
