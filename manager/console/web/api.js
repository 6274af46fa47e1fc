// How the page asks the REST API. Any program could: there is nothing that only the page may ask.

/** A request that the manager refuses, with its own sentence. */
export class Refused extends Error {
	constructor(status, code, text) {
		super(text)
		Object.assign(this, {status, code})
	}
	/** The route isn't there: an older manager, or a part of it that isn't built yet. */
	get absent() { return this.status === 501 || this.code === 'not_found' }
}

/** No answer at all: the machine or the line is down. */
export class Silent extends Error {}

// logIn asks for a password above the page, and returns true when there is a session again.
let logIn = null
export const onStranger = ask => { logIn = ask }

// Requests that the page makes by itself don't keep a session alive, but for those after somebody has touched something.
let touched = true
for (const kind of ['pointerdown', 'keydown']) addEventListener(kind, () => { touched = true }, {passive: true, capture: true})

// A database that is being changed takes the next change when that is done, mostly within seconds. So long somebody who has pressed a button waits.
const mostTries = 30

/**
 * ask returns what the API answers. When the session has ended somebody logs in again, and the same request goes on.
 * @param {string} method @param {string} path @param {object} [body] @param {{once?: boolean, as?: string[], within?: number, tries?: number, headers?: object, etag?: string, parse?: (text: string) => any}} [how]
 *   once: nobody is asked for his password; as: name and password, instead of the session; tries: how often the database was busy;
 *   etag: receives the ETag of the response; parse: reads a response that is not JSON
 */
export async function ask(method, path, body, how = {}) {
	const response = await send(method, path, body, how.within ?? 20000, how.as ? {Authorization: 'Basic ' + btoa(String.fromCharCode(...new TextEncoder().encode(how.as.join(':'))))} : how.headers ?? {})
	const text = await response.text().catch(() => null)
	// The connection can also break between the headers and the end of the body.
	if (text === null) {
		if (method !== 'GET' || how.broken) throw new Silent(`${location.host} is not responding`)
		return ask(method, path, body, Object.assign(how, {broken: true}))
	}
	let answer
	try {
		answer = (response.ok && how.parse || JSON.parse)(text)
	} catch {
		throw new Refused(response.status, '', `The manager sent an invalid response (HTTP ${response.status})`)
	}
	how.etag = response.headers.get('ETag')
	if (response.ok) return answer
	if (response.status === 401 && !how.once && await logIn?.()) return ask(method, path, body, Object.assign(how, {once: true}))
	if (answer.error_code === 'db_busy' && !path.includes('dry_run') && (how.tries ?? 0) < mostTries) {
		await new Promise(done => setTimeout(done, 500))
		return ask(method, path, body, {...how, tries: (how.tries ?? 0) + 1})
	}
	throw new Refused(response.status, answer.error_code, answer.description ?? answer.message ?? response.statusText)
}

/** send is ask for the answer as it comes. What only reads is sent once more when a connection breaks, as browsers break them where a network changes. */
export async function send(method, path, body, within, headers = {}, again = method === 'GET') {
	const own = !headers['Quorate-Background'] && (method !== 'GET' || touched)
	if (own) touched = false
	try {
		return await fetch(path, {
			method, body: body && JSON.stringify(body), signal: within ? AbortSignal.timeout(within) : undefined,
			headers: {...(body && {'Content-Type': 'application/json'}), ...(!own && {'Quorate-Background': '1'}), ...headers},
		})
	} catch (error) {
		if (!again || error.name === 'TimeoutError') throw new Silent(`${location.host} is not responding`)
	}
	await new Promise(done => setTimeout(done, 200))
	return send(method, path, body, within, headers, false)
}

export const get = (path, how) => ask('GET', path, undefined, how)

/** getIfAny returns nothing where the manager doesn't have something, or somebody may not see it. */
export async function getIfAny(path) {
	try {
		return await get(path)
	} catch (error) {
		if (error instanceof Refused && (error.absent || error.status === 403 || error.status === 404)) return null
		throw error
	}
}
