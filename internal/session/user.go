package session

// SetUser sets the User of a session that exists.
func (t *Table) SetUser(id, user uint64) { t.writable(t.find(id)).User = user }

// UserOf returns the User of a session, or zero if there is no such session.
func (t *Table) UserOf(id uint64) uint64 {
	s := t.find(id)
	if s == nil {
		return 0
	}
	return s.User
}
