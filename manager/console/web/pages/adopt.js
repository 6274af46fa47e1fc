// A server that runs already becomes a database: its clients go on, with the same port and password.

import {ask} from '../api.js'
import {refresh} from '../data.js'
import {field, form, h} from '../dom.js'

export function adopt() {
	const input = props => h('input', {spellcheck: 'false', autocomplete: 'off', ...props}), text = () => h('textarea.mono', {rows: 2, spellcheck: 'false'})
	const address = input({required: true, placeholder: '10.77.0.9:6379'}), name = input({required: true, maxlength: 63}), user = input({placeholder: 'default'}), password = input({type: 'password'})
	const certificate = text(), key = text(), authorities = text(), fresh = input({type: 'checkbox'})
	return h('div.steps', h('h1', 'Adopt a server'), h('p.quiet', 'The data of a running Quorate server moves into the cluster, and its clients keep their port and password. For a Redis server, create a database and import the data instead.'),
		form([field('Address', address, 'The address of any of its nodes.'), field('Name', name), field('User', user, 'A user with all permissions on that server.'), field('Password', password),
			h('details', h('summary', 'TLS'), field('Server certificate', certificate, 'In PEM, as its tls-cert-file.'), field('Private key', key, 'As its tls-key-file.'), field('Client CA', authorities, 'As its tls-ca-cert-file, if clients present certificates.'),
				h('label.tick', fresh, h('span', h('b', 'New certificate'), h('span.help', 'Use the cluster’s certificate, which is renewed automatically.'))))],
		'Adopt', async () => {
			const made = await ask('POST', '/v1/bdbs/adopt', {address: address.value, name: name.value, username: user.value, password: password.value, tls_certificate: certificate.value, tls_key: key.value,
				tls_authorities: authorities.value, new_certificate: fresh.checked}, {within: 120000})
			await refresh()
			return '#/database/' + made.uid
		}, h('a.button', {href: '#/databases'}, 'Cancel')))
}
