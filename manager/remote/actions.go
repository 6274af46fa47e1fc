package remote

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/quorate/quorate/internal/report"
)

// Action is a long-running operation that is in progress or ended recently: GET /v2/actions.
type Action struct {
	ID       string `json:"action_uid"`
	Kind     string `json:"name"`
	Status   string `json:"status"`
	Progress int    `json:"progress"` // percent
	Object   string `json:"object_name"`
	Machine  string `json:"node_uid"`
	Who      string `json:"originator_username"`
	Began    string `json:"start_time"`
	Ended    string `json:"end_time"`
	About    struct {
		Text string `json:"description"`
		Name string `json:"object_name"`

		Result *report.Result `json:"result,omitempty"` // Of a job that has ended.
	} `json:"additional_info"`
}

const actionsPath = "/v2/actions"

// JobRequest describes a job: an action that runs as a one-off process.
type JobRequest struct {
	Kind     string            `json:"name"`
	Database int               `json:"bdb_uid,omitempty"`
	Machine  int               `json:"node_uid,omitempty"` // 0 means any suitable machine
	Settings map[string]string `json:"settings,omitempty"`
}

// Actions returns the running and recent actions, oldest first.
func (c *Client) Actions(ctx context.Context) (all []*Action, err error) {
	return all, c.Ask(ctx, http.MethodGet, actionsPath, nil, &all)
}

// RunJob starts a job. If wait is set, it waits for the result.
func (c *Client) RunJob(ctx context.Context, r JobRequest, wait bool, tell Notify) (*Action, error) {
	a := &Action{}
	if err := c.Ask(ctx, http.MethodPost, actionsPath, r, a); err != nil || !wait {
		return a, err
	}
	return a, c.awaitAction(ctx, a, tell)
}

// CancelAction cancels a job. If wait is set, it waits for the job's process to exit.
func (c *Client) CancelAction(ctx context.Context, id string, wait bool, tell Notify) (*Action, error) {
	a := &Action{}
	if err := c.Ask(ctx, http.MethodDelete, actionPath(id), nil, a); err != nil || !wait {
		return a, err
	}
	err := c.awaitAction(ctx, a, tell)
	if a.Status == "cancelled" {
		return a, nil
	}
	return a, err
}

// ActionLog returns the tail of the log of an action's process.
func (c *Client) ActionLog(ctx context.Context, id string) (string, error) {
	var in struct {
		Log string `json:"log"`
	}
	return in.Log, c.Ask(ctx, http.MethodGet, actionPath(id)+"/log", nil, &in)
}

func actionPath(id string) string { return actionsPath + "/" + url.PathEscape(id) }

// awaitAction updates a until the action ends. It returns an error unless the action succeeded.
func (c *Client) awaitAction(ctx context.Context, a *Action, tell Notify) error {
	err := await(ctx, tell, func() (bool, string, error) {
		now := Action{}
		if err := c.Ask(ctx, http.MethodGet, actionPath(a.ID), nil, &now); err != nil {
			return false, "", err
		}
		*a = now
		return now.Ended != "", strings.TrimSuffix(now.Status+": "+now.About.Text, ": "), nil
	})
	if a.About.Result != nil {
		tell.warn(a.About.Result.Warnings)
	}
	switch {
	case err != nil:
		return err
	case a.Status == "failed":
		return errors.New(Clean(a.About.Text))
	case a.Status != "completed":
		return fmt.Errorf("the action ended with status %s", Clean(a.Status))
	}
	return nil
}

// warn passes on the warnings of a job.
func (tell Notify) warn(warnings []string) {
	if tell == nil {
		return
	}
	for _, text := range warnings {
		tell("warning: " + Clean(text))
	}
}

// Running returns the actions that have not ended.
func Running(all []*Action) (running []*Action) {
	for _, a := range all {
		if a.Ended == "" {
			running = append(running, a)
		}
	}
	return running
}

// ActionTable formats actions as a table.
func ActionTable(all []*Action) *Table {
	t := &Table{Columns: []string{"ACTION", "WHAT", "WHERE", "STATUS", "PROGRESS", "BEGAN", "ENDED", "WHO", "DESCRIPTION"}}
	for _, a := range all {
		where := a.About.Name
		if where == "" {
			where = "node:" + a.Machine
		}
		ended := a.Ended
		if ended == "" {
			ended = "-"
		}
		text := a.About.Text
		if r := a.About.Result; r != nil && len(r.Warnings) > 0 {
			text += fmt.Sprintf(" (warnings: %d)", len(r.Warnings))
		}
		t.Rows = append(t.Rows, []string{a.ID, a.Kind, where, a.Status, fmt.Sprintf("%d%%", a.Progress), a.Began, ended, a.Who, text})
	}
	t.translate()
	return t
}
