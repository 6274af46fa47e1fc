// The user's access to one database. Entered credentials stay in this page's memory only.

import {ask} from '../../api.js'
import {databaseBy} from '../../data.js'
import {line} from './text.js'

/** @typedef {{type: string, value: (string|Reply[]|null), omitted?: number}} Reply */
/** @typedef {{key: string, type: string, ttl_ms: ?number, bytes: ?number}} KeyInfo */

/** valueOf returns the value of a reply, and throws if it is an error. @param {Reply} reply */
export function valueOf(reply) {
	if (reply.type === 'error') throw new Error(reply.value)
	return reply.value
}

/** Session sends requests to the data routes of a database. */
export class Session {
	/** @type {?object} null until the user has logged in; empty for the user's own account */
	credentials = null
	/** The logical database. */
	number = 0
	/** @type {string[]} the lines typed at the prompt, which may contain secrets and are not stored */
	history = []

	/** @param {number} uid */
	constructor(uid) { this.uid = uid }

	get db() { return databaseBy(this.uid) }

	/** @param {'commands'|'keys'|'sample'} route @param {object} body */
	post(route, body) {
		return ask('POST', `/v1/bdbs/${this.uid}/data/${route}`, {credentials: this.credentials, db: this.number, ...body})
	}

	/** read runs one command and returns its complete reply. @param {...(string|number)} args escaped text */
	async read(...args) {
		const {replies: [reply], notice} = await this.post('commands', {commands: [line(...args)]})
		if (notice) throw new Error(notice)
		return valueOf(reply)
	}

	/**
	 * edit runs commands if a read still returns the expected value. Several commands are a transaction.
	 * @param {Array<Array<string|number>>} commands @param {Array<string|number>} check @param {?string} value
	 */
	async edit(commands, check, value) {
		const {replies: [all]} = await this.post('commands', {commands: commands.map(args => line(...args)),
			transaction: commands.length > 1, expect: {command: line(...check), value}})
		valueOf(all).forEach(valueOf)
	}

	/**
	 * machines returns where to send a command that covers only one node in cluster mode. 0 is any machine.
	 * @param {boolean} [primaries] whether to leave out machines that have only replicas
	 */
	machines(primaries = false) {
		if (!this.db.oss_cluster) return [0]
		const all = new Set(this.db.parts.filter(s => s.status === 'active' && (!primaries || s.role === 'master')).map(s => +s.node_uid))
		return all.size ? [...all].sort((a, b) => a - b) : [0]
	}
}
