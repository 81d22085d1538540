package jobqueue

import (
	"crypto/rand"
	"errors"
	"time"
)

const (
	clientTimeout  = time.Second
	clientAttempts = 9
)

// The errors of a Client.
var (
	ErrUnknown = errors.New("no primary answered: the call may or may not have taken effect")
	ErrEmpty   = errors.New("no job is ready")
	ErrFenced  = errors.New("the job has been claimed again")
)

// A Client finds the primary and retries. It is not safe for concurrent use.
type Client struct {
	links   []*link
	primary int
	bug     Bug
}

// NewClient returns a client of the brokers at addrs.
func NewClient(addrs []string, bug Bug) *Client {
	c := &Client{bug: bug}
	for _, addr := range addrs {
		c.links = append(c.links, &link{addr: addr, timeout: clientTimeout, bug: bug})
	}
	return c
}

// Enqueue adds a job and returns its ID.
func (c *Client) Enqueue(name string, payload []byte) (int, error) {
	reply, err := c.call(message{Op: "enqueue", Job: Job{Key: rand.Text(), Name: name}, Payload: payload})
	return reply.Job.ID, err
}

// Claim leases the oldest job that is ready.
func (c *Client) Claim() (Job, error) {
	reply, err := c.call(message{Op: "claim"})
	reply.Job.Payload = reply.Payload
	return reply.Job, err
}

// Complete marks a claimed job as done.
func (c *Client) Complete(job Job) error {
	_, err := c.call(message{Op: "complete", Job: Job{ID: job.ID, Token: job.Token}})
	return err
}

// List returns all jobs, without their payloads.
func (c *Client) List() ([]Job, error) {
	reply, err := c.call(message{Op: "list"})
	return reply.Jobs, err
}

// Ping reports whether broker i answers.
func (c *Client) Ping(i int) error {
	_, err := c.links[i].call(message{Op: "ping"})
	return err
}

// Close closes the client's connections.
func (c *Client) Close() {
	for _, l := range c.links {
		l.close()
	}
}

func (c *Client) call(req message) (message, error) {
	for range clientAttempts {
		if c.bug == RetryWithNewKey && req.Op == "enqueue" {
			req.Job.Key = rand.Text()
		}

		reply, err := c.links[c.primary].call(req)
		switch {
		case err != nil || reply.Err == errUnavailable:
			c.primary = (c.primary + 1) % len(c.links)
			time.Sleep(100 * time.Millisecond)
		case reply.Err == errEmpty:
			return message{}, ErrEmpty
		case reply.Err == errFenced:
			return message{}, ErrFenced
		default:
			return reply, nil
		}
	}
	return message{}, ErrUnknown
}
