// Single sign-on: people log in where they have an account already, by OpenID Connect.

import {ask, get} from '../api.js'
import {act, copyable, field, form, h, replace} from '../dom.js'
import {changes, confirm, confirmed, save} from '../writes.js'
import {groups} from './groups.js'
import {passed} from './ldap.js'

export async function sso() {
	const now = await get('/v1/cluster/sso'), text = (value, props = {}) => h('input', {value: value ?? '', spellcheck: 'false', autocomplete: 'off', ...props}), on = !!now.issuer
	const issuer = text(now.issuer?.id, {required: true, placeholder: 'https://login.example.com'}), id = text(now.oidc?.client_id, {required: true}), secret = text('', {type: 'password', placeholder: now.oidc?.client_secret ? 'unchanged' : '', autocomplete: 'new-password'})
	const address = text(now.service?.address ?? location.origin, {required: true}), name = text(now.oidc?.name_claim ?? 'email'), claim = text(now.oidc?.groups_claim ?? 'groups'), ca = h('textarea.mono', {rows: 2, spellcheck: 'false', value: now.issuer?.ca_cert ?? ''})
	const enforced = h('input', {type: 'checkbox', checked: now.enforce_control_plane}), steps = h('ol.todo', {'aria-live': 'polite'}), again = () => '#/access/sso' + (location.hash.endsWith('sso') ? '/' : '')
	const settings = () => ({enforce_control_plane: enforced.checked, issuer: {id: issuer.value, ca_cert: ca.value}, service: {address: address.value.replace(/\/$/, '')},
		oidc: {client_id: id.value, name_claim: name.value, groups_claim: claim.value, ...(secret.value && {client_secret: secret.value})}})
	const initial = settings(), path = '/v1/cluster/sso'
	return [h('div.beside.form',
		form([
			field('Issuer URL', issuer, 'The URL of the OpenID Connect provider, exactly as in its ID tokens.'), field('Client ID', id, 'The provider’s name for this cluster.'), field('Client secret', secret),
			field('Console URL', address, 'Browsers return to this address after logging in.'), field('User name claim', name), field('Groups claim', claim),
			field('CA certificate', ca, 'In PEM. If empty, the system’s CAs are trusted.'), h('label.tick', enforced, h('span', h('b', 'Enforce single sign-on'), h('span.help', 'Only administrators can still log in with a password.')))],
		'Save', async () => {
			const edited = on ? changes(initial, settings()) : settings()
			const effects = [edited.enforce_control_plane && 'Only administrators can then log in with a password.',
				on && (edited.issuer || edited.oidc || edited.service) && 'If the new settings are wrong, single sign-on users cannot log in.']
			if (effects.some(Boolean)) await confirm('Save', ...effects)
			await save(path, now, now.control_plane ? edited : {...edited, control_plane: true})
			return again()
		}, on && act('Turn off', async () => {
			await confirmed('Turn off', path, () => ['Single sign-on users can no longer log in.', 'All its settings are deleted, including the client secret and the CA certificate. Group mappings are kept.'])
			return again()
		})),
		h('aside.connect', h('h2', 'Provider settings'), h('dl', h('dt', 'Redirect URI'), h('dd', copyable(now.service?.callback_url ?? address.value + '/v1/cluster/sso/callback'))),
			on && [act('Test the provider', async () => replace(steps, passed((await ask('POST', '/v1/cluster/sso/test')).steps))), steps])), await groups('group')]
}
