/**
 * Tests the warning for a registry login whose token expires soon, after which nodes could not pull. `expiryWarning` takes the
 * registry, the user name and the namespace. Undefined means the default namespace, the only one that can use a credential
 * helper.
 */
import t from 'tap'
import { expiryWarning } from '../../../../lib/features/images/expiring-logins.js'

t.test('a token that expires within hours is recognised by its registry or its user name', async (t) => {
  const ecr = '123456789012.dkr.ecr.eu-west-1.amazonaws.com'
  t.match(expiryWarning(ecr, 'AWS', undefined), new RegExp(`twelve hours.*--credential-helper ${ecr}=ecr-login$`))
  t.match(expiryWarning(ecr, 'AWS', 'shop'), /log in again on a schedule$/)
  t.match(expiryWarning('europe-docker.pkg.dev', 'oauth2accesstoken', undefined), /an hour/)
  t.equal(expiryWarning('europe-docker.pkg.dev', '_json_key', undefined), undefined)
  t.equal(expiryWarning('ghcr.io', 'AWS', undefined), undefined)
})
