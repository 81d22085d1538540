//go:build progsim

package named

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

const podPort = ":7000"

// A site is the network that deployments share. It stands for the IP addresses and the DNS of an orchestrator:
//
//	ip-N         the pod that has that address now. A pod that moves frees its address for any other.
//	NAME.DOMAIN  the address that the pod has last published, which is stale for a few seconds after a move
//	DOMAIN       any running pod of the deployment, including the caller; always the caller for a headless Service
type site struct {
	*progsim.World
	deployments []*deployment
	pods        []*pod
	owners      map[core.ClusterID]*deployment

	ips        int      // how many have been handed out
	freeIPs    []string // that pods have left
	ca         *testca.Pair
	unreliable bool // see unreliableConn
	calm       bool // the faults have ended
}

func (s *site) freshIP() string {
	s.ips++
	return fmt.Sprint("ip-", s.ips)
}

// move gives p a fresh address, one that any pod has left, or that of another pod, which takes p's and restarts too.
// The worst partner for that is p's namesake in another deployment.
func (s *site) move(p *pod) {
	other := s.pods[rand.N(len(s.pods))]
	namesake := slices.IndexFunc(s.pods, func(q *pod) bool { return q != p && q.name == p.name })
	if namesake >= 0 && rand.N(4) > 0 {
		other = s.pods[namesake]
	}

	left := p.ip
	switch how := rand.N(3); {
	case other != p && (how == 0 || other.name == p.name):
		p.setIP(other.ip)
		other.setIP(left)
		other.mustDie = true
		return
	case how == 1 && len(s.freeIPs) > 0:
		p.setIP(s.freeIPs[0])
		s.freeIPs = s.freeIPs[1:]
	default:
		p.setIP(s.freshIP())
	}
	s.freeIPs = append(s.freeIPs, left)
}

func (p *pod) setIP(ip string) {
	fmt.Println("moving", p.machine, "from", p.ip, "to", ip)
	p.published = p.ip
	p.publishAt = time.Now().Add(rand.N(6 * time.Second))
	p.ip = ip
}

// lookUpHost returns the addresses of a headless Service, the pod's own first.
func (p *pod) lookUpHost(_ context.Context, host string) ([]string, error) {
	if host != p.domain || p.discovery != joinHeadless {
		return []string{host}, nil
	}
	ips := []string{p.boundIP}
	for _, other := range p.deployment.pods {
		ips = append(ips, other.publishedIP())
	}
	return ips, nil
}

// resolve returns the pod that a connection to host reaches, or nil.
func (s *site) resolve(host string) *pod {
	for _, d := range s.deployments {
		running := slices.DeleteFunc(slices.Clone(d.pods), func(p *pod) bool { return p.node == nil })
		if host == d.domain && len(running) > 0 {
			return running[rand.N(len(running))]
		}
	}
	for _, p := range s.pods {
		if host == p.dnsName() {
			host = p.publishedIP()
		}
	}
	for _, p := range s.pods {
		if host == p.ip && host == p.boundIP {
			return p
		}
	}
	return nil
}

func (p *pod) publishedIP() string {
	if time.Now().Before(p.publishAt) {
		return p.published
	}
	return p.ip
}

// discover returns what gossip might know: it omits some nodes, and has the old addresses of others.
func (d *deployment) discover(context.Context) []string {
	var known []string
	for _, p := range d.pods {
		switch rand.N(5) {
		case 0:
		case 1:
			known = append(known, p.published+podPort)
		default:
			known = append(known, p.ip+podPort)
		}
	}
	return known
}

// secure returns the settings for mutual TLS. All deployments trust one CA, so certificates do not keep them apart.
func (p *pod) secure() *tls.Config {
	pair := p.ca.Issue(x509.Certificate{DNSNames: []string{p.ip, p.dnsName(), p.domain}})
	pool := testca.Pool(p.ca)
	return &tls.Config{Certificates: []tls.Certificate{pair.Certificate}, RootCAs: pool, ClientCAs: pool,
		ClientAuth: tls.RequireAndVerifyClientCert, CurvePreferences: []tls.CurveID{tls.CurveP256}, SessionTicketsDisabled: true}
}

// dial connects to a pod. secure is nil without TLS.
func (p *pod) dial(ctx context.Context, address string, secure *tls.Config) (net.Conn, error) {
	host := strings.TrimSuffix(address, podPort)
	target := p.resolve(host)
	if host == p.domain && p.discovery == joinHeadless {
		target = p
	}
	if target == nil {
		return nil, fmt.Errorf("no route to %s", host)
	}

	if secure != nil {
		secure = secure.Clone()
		secure.ServerName = host
		return (&tls.Dialer{Config: secure}).DialContext(ctx, "tcp", target.machine+podPort)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", target.machine+podPort)
	if err == nil && p.unreliable {
		conn = &unreliableConn{Conn: conn, calm: &p.calm}
	}
	return conn, err
}
