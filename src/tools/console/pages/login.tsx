// Login by user and password, or by token if the gateway accepts tokens.
import { useEffect, useRef, useState } from 'preact/hooks';
import { ApiError } from '../../admin/client.ts';
import { FIRST_USER, lacksUser, login, textOf, wantsToken, whoAmI } from '../lib/api.ts';
import { useAction, useForm } from '../lib/form.ts';
import { useStore } from '../lib/store.ts';
import { t } from '../lib/words.ts';
import { Mark } from '../ui/icons.tsx';
import { ActionForm, Alert, Button, TextField } from '../ui/parts.tsx';
import { Switches } from '../ui/switches.tsx';

/** How often the page asks whether the first user has been made. */
const LOOK_MS = 2000;

function reasonOf(error: unknown): string {
  if (!(error instanceof ApiError)) return String(error);
  if (error.status === 0) return t('The gateway cannot be reached.');
  if (error.id === 'credentials') return t('Wrong user name or password.');
  if (error.id === 'token') return t('The token is not valid or has expired.');
  if (error.status === 429) return t('Too many failed logins. Try again in half a minute.');
  return textOf(error);
}

/** Login over the current page. Modal, because the page's own open dialogs would block anything else. */
export function LoginAgain() {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), []);
  return (
    <dialog ref={dialog} class="login-again" aria-label={t('Log in')} onCancel={(event) => event.preventDefault()}>
      <LoginPage again />
    </dialog>
  );
}

/** @param again the session has ended; the user's page is preserved underneath */
export function LoginPage({ again = false }: { readonly again?: boolean }) {
  const { values, field } = useForm({ username: '', password: '' });
  const isEmpty = useStore(lacksUser);
  useEffect(() => {
    if (!isEmpty) return;
    const timer = setInterval(() => whoAmI().catch(() => {}), LOOK_MS);
    return () => clearInterval(timer);
  }, [isEmpty]);
  const [token, setToken] = useState<string | null>(wantsToken.get() ? '' : null);
  const { busy, error, run } = useAction(() => login(token === null ? values : { token: token.trim() }));
  return (
    <div class="login">
      <div class="login-tools">
        <Switches />
      </div>
      <main>
        <ActionForm class="panel" onSend={run}>
          <div class="login-brand">
            <Mark />
            <h1>Tidegate</h1>
            <p class="muted">
              {again ? t('The session has ended. Log in to continue.') : t('Gateway between MQTT and NNG')}
            </p>
          </div>
          {isEmpty && (
            <p class="note">
              {t('This console has no user yet. Make the first one as root on its machine:')} <code>{FIRST_USER}</code>
            </p>
          )}
          {token === null ? (
            <>
              <TextField label={t('User')} {...field('username')} name="username" autocomplete="username" required />
              <TextField
                label={t('Password')}
                {...field('password')}
                secret
                name="password"
                autocomplete="current-password"
                required
              />
            </>
          ) : (
            <TextField label={t('Token')} value={token} onValue={setToken} rows={5} mono name="token" />
          )}
          {error !== null && <Alert>{reasonOf(error)}</Alert>}
          <Button kind="primary" type="submit" disabled={busy}>
            {t('Log in')}
          </Button>
          <button type="button" class="link" onClick={() => setToken(token === null ? '' : null)}>
            {token === null ? t('Use a token instead') : t('Use a password instead')}
          </button>
        </ActionForm>
      </main>
    </div>
  );
}
