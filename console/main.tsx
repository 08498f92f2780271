// Entry point of the web console. app/ holds shared state and hooks, ui/ shared components, and each other directory one view.

import { render, type VNode } from 'preact'
import { useState } from 'preact/hooks'
import { printableLine } from '../src/base/display.ts'
import type { Auth } from '../src/client/browser.ts'
import { ANONYMOUS_PRINCIPAL, userNameOf } from '../src/model/login.ts'
import { ClientContext } from './app/client.ts'
import { WithFreshness } from './app/freshness.tsx'
import { PermissionsContext } from './app/permissions.ts'
import { setQuery, useRoute } from './app/route.ts'
import { Layout } from './layout.tsx'
import { preloadViews } from './lazy-views.tsx'
import { LoginForm } from './login/login-form.tsx'
import { type Session, useSession } from './login/session.ts'
import { ErrorNotice } from './ui/states.tsx'
import { Views } from './views.tsx'

function App(): VNode {
  const session = useSession()
  return (
    <Layout account={<Account {...session} />}>
      <Content {...session} />
    </Layout>
  )
}

function Content({ client, auth, permissions, authError, error, logIn }: Session): VNode {
  // Keep the form mounted during a login attempt, so that the user name survives a wrong password.
  const [typed, setTyped] = useState<Auth | null>(null)
  const isLoggingIn = permissions === null && auth !== null && auth === typed
  const isLoginRequested = useRoute().query.has('login')
  const submit = (given: Auth): void => {
    setTyped(given)
    logIn(given)
    setQuery({ login: null })
  }
  if (authError !== null || isLoggingIn || isLoginRequested) {
    const problem = auth === null ? null : (authError ?? error)
    return (
      <LoginForm last={auth} error={problem} isBusy={isLoggingIn && problem === null} onSubmit={submit} />
    )
  }
  if (permissions === null) {
    if (error === null)
      return (
        <p class="empty" role="status">
          Connecting…
        </p>
      )
    // The tab keeps only credentials that a broker has accepted from this origin, so the origin is not the cause.
    if (auth !== null)
      return (
        <ErrorNotice error={error}>No broker has checked your login yet. The page keeps trying.</ErrorNotice>
      )
    return (
      <ErrorNotice error={error}>
        The broker does not let this page in. If it runs, open the page at its advertised address, or add{' '}
        {location.origin} to allowed.origins.
      </ErrorNotice>
    )
  }
  return (
    <ClientContext.Provider value={client}>
      <PermissionsContext.Provider value={permissions}>
        <WithFreshness>
          <Views />
        </WithFreshness>
      </PermissionsContext.Provider>
    </ClientContext.Provider>
  )
}

function Account({ auth, permissions, error, logIn }: Session): VNode {
  const isAnonymous = permissions?.principal === ANONYMOUS_PRINCIPAL
  return (
    <>
      {!isAnonymous && permissions && <bdi>{printableLine(userNameOf(permissions.principal))}</bdi>}
      {isAnonymous && permissions.isEnforced && (
        <button type="button" onClick={() => setQuery({ login: '1' })}>
          Log in
        </button>
      )}
      {auth !== null && (permissions !== null || error !== null) && (
        <button type="button" onClick={() => logIn(null)}>
          Log out
        </button>
      )}
    </>
  )
}

render(<App />, document.getElementById('app')!)
preloadViews()
